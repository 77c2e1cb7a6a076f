apiVersion: v2
name: quorate-coordinator
description: Runs one Quorate coordinator, between clients and nodes
version: 0.1.4
appVersion: 0.1.4
kubeVersion: ">=1.29.0-0"
