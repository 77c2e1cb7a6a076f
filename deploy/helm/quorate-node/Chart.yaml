apiVersion: v2
name: quorate-node
description: Runs one Quorate node, the holder of one share of each key
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.29.0-0"
