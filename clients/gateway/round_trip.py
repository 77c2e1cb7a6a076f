"""Encrypts and decrypts through `quorate-gateway api` with stock gRPC stubs.

python -m grpc_tools.protoc -I proto/quorate/gateway/v1 --python_out=. --grpc_python_out=. gateway.proto
PYTHONPATH=. python clients/gateway/round_trip.py unix:api.sock demo hello
"""

import sys

import grpc
from gateway_pb2 import DecryptRequest, EncryptRequest
from gateway_pb2_grpc import GatewayStub

target, key, text = sys.argv[1:]
context = {"app": "example"}

# gRPC would send this cleartext to a proxy that the environment names.
with grpc.insecure_channel(target, options=[("grpc.enable_http_proxy", 0)]) as channel:
    gateway = GatewayStub(channel)
    encrypted = gateway.Encrypt(EncryptRequest(key=key, plaintext=text.encode(), context=context))
    decrypted = gateway.Decrypt(DecryptRequest(ciphertext=encrypted.ciphertext, context=context))
    print(decrypted.plaintext.decode())
