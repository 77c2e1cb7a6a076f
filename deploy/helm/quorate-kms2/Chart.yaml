apiVersion: v2
name: quorate-kms2
description: Runs Quorate's KMS v2 plugin on each control-plane machine
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.29.0-0"
