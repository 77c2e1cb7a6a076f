apiVersion: v2
name: quorate-kms2
description: Runs Quorate's KMS v2 plugin on each control-plane machine
version: 0.1.4
appVersion: 0.1.4
kubeVersion: ">=1.29.0-0"
