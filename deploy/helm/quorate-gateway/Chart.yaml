apiVersion: v2
name: quorate-gateway
description: Runs a Quorate gateway, as a service or as an application's sidecar
version: 0.1.4
appVersion: 0.1.4
kubeVersion: ">=1.29.0-0"
