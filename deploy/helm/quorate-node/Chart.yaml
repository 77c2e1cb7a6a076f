apiVersion: v2
name: quorate-node
description: Runs one Quorate node, the holder of one share of each key
version: 0.1.4
appVersion: 0.1.4
kubeVersion: ">=1.29.0-0"
