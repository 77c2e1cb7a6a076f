apiVersion: v2
name: quorate-gateway
description: Runs a Quorate gateway, as a service or as an application's sidecar
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.29.0-0"
