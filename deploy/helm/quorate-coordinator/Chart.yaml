apiVersion: v2
name: quorate-coordinator
description: Runs one Quorate coordinator, between clients and nodes
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.29.0-0"
