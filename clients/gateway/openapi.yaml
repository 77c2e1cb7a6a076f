# Written by tests/gateways/make_openapi.py from gateway.proto. Do not edit.
openapi: 3.0.3
info:
  title: Quorate gateway
  version: '1'
  description: 'The HTTP/JSON form of `quorate-gateway api`. A missing field or `null` is an empty one, but a `plaintext`
    or `message` is required. The gateway also reads names in snake_case, and URL-safe base64. Answers can gain fields.


    `key` is a key''s name or alias. `context` is a set of public pairs that nodes log, and on which grants can set conditions.
    `claims` are up to 8 pairs that the caller states about itself; nodes log each as `caller.NAME`. A request has at most
    4 MiB, and a batch 1,024 items. Times are in the format of RFC 3339.


    Descriptions name gRPC''s codes and metadata. Over HTTP, the schema `Error` has the same facts.'
servers:
- url: http://127.0.0.1:8300
security:
- {}
- token: []
tags:
- name: Gateway
- name: Records
  description: Batches whose items each have their own key, context and claims, such as a page of records. An item is a request
    of Gateway without `approval`, and has the result or the error that it would have alone. The results are in the order
    of the items. Nodes decide and log each item, but a page of 100 takes only one round trip to them.
- name: Signing
  description: 'Signatures with a choice of input, format and version, for Ed25519, ECDSA and RSA keys.


    `format` is "raw" (the default; for ECDSA r and s in 64 bytes) or "der" (ECDSA only). ECDSA signatures are made with a
    low s, and accepted with either.


    Only RSA keys take the other choices. `hash` is "sha256" (the default), "sha384" or "sha512". `padding` is "pkcs1" (the
    default) or "pss", whose MGF1 uses the same hash. `saltLength` of PSS is "hash" (the default: as long as the digest),
    a number of bytes, or "auto": the longest in signing, and any in verifying. Nodes get only the digest.'
- name: Oaep
  description: 'RSA-OAEP (RFC 8017), for ciphertexts that other programs make with a public key. Only keys of the suites "rsa-oaep-"
    and the bits take these calls, and they neither sign nor take those of Gateway that encrypt or decrypt.


    `hash` is "sha1", "sha224", "sha256" (the default), "sha384" or "sha512". `mgfHash` is that of MGF1, and by default the
    same. `label` has at most 4,096 bytes, and no node sees it. A ciphertext names none of these, nor its version.'
- name: Keys
  description: Keys under the gateway's mandate. Only the callers in `--key-manager` may use this service, and `key` is a
    whole name that begins with `--key-prefix`. A change is in effect at the nodes when its call returns.
- name: Approvals
  description: The caller's own requests for approval. The field `approval` of a use makes one, and later spends it.
paths:
  /v1/get-key:
    post:
      operationId: getKey
      tags:
      - Gateway
      description: Returns the verified public values of a key.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GetKeyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/list-keys:
    post:
      operationId: listKeys
      tags:
      - Gateway
      description: Lists the keys that are granted to the gateway.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListKeysRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListKeysResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/encrypt:
    post:
      operationId: encrypt
      tags:
      - Gateway
      description: Encrypts under the newest version of a key with the purpose decrypt or wrap.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EncryptRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/decrypt:
    post:
      operationId: decrypt
      tags:
      - Gateway
      description: Decrypts a ciphertext or a data key.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DecryptRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DecryptResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/reencrypt:
    post:
      operationId: reencrypt
      tags:
      - Gateway
      description: Moves a ciphertext to another key, version or context. The plaintext stays in the gateway.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReencryptRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/generate-data-key:
    post:
      operationId: generateDataKey
      tags:
      - Gateway
      description: Draws 32 random bytes, and encrypts them.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GenerateDataKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GenerateDataKeyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/sign:
    post:
      operationId: sign
      tags:
      - Gateway
      description: 'Signs with the newest version of a key: Ed25519, ECDSA over SHA-256 as r and s, or RSA''s PKCS#1 v1.5
        over SHA-256.'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SignRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SignResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/verify:
    post:
      operationId: verify
      tags:
      - Gateway
      description: Checks a signature. A wrong one is the error INVALID_ARGUMENT, so that no caller can overlook it.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/VerifyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/VerifyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/derive:
    post:
      operationId: derive
      tags:
      - Gateway
      description: Derives a secret from an input that no node sees.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeriveRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeriveResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/wrap:
    post:
      operationId: wrap
      tags:
      - Gateway
      description: Encrypts with only 32 bytes of overhead. The caller must store the key's name and version.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WrapRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WrapResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/unwrap:
    post:
      operationId: unwrap
      tags:
      - Gateway
      description: Reverses Wrap.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UnwrapRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UnwrapResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/encrypt-batch:
    post:
      operationId: encryptBatch
      tags:
      - Gateway
      description: Encrypts all items or none. Like all batches, it returns the results in the order of the items.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EncryptBatchRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptBatchResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/decrypt-batch:
    post:
      operationId: decryptBatch
      tags:
      - Gateway
      description: Decrypts with one request to the nodes for each key version. A damaged item fails alone.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DecryptBatchRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DecryptBatchResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/sign-batch:
    post:
      operationId: signBatch
      tags:
      - Gateway
      description: Signs all items or none.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SignBatchRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SignBatchResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/derive-batch:
    post:
      operationId: deriveBatch
      tags:
      - Gateway
      description: Derives from all items or none.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeriveBatchRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeriveBatchResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/encrypt-stream:
    post:
      operationId: encryptStream
      tags:
      - Gateway
      description: Encrypts data of any size. Read while you write. The output is complete only if the call ends with OK.
      parameters:
      - name: Quorate-Key
        in: header
        description: The key; optional for decryption.
        schema:
          type: string
      - name: Quorate-Context
        in: header
        description: The context, as a JSON object.
        schema:
          type: string
      - name: Quorate-Claims
        in: header
        description: The caller's claims, as a JSON object.
        schema:
          type: string
      - name: Quorate-Approval
        in: header
        description: ApprovalOptions, as a JSON object.
        schema:
          type: string
      requestBody:
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
        default:
          $ref: '#/components/responses/Error'
  /v1/decrypt-stream:
    post:
      operationId: decryptStream
      tags:
      - Gateway
      description: Decrypts data of any size. Each piece is authentic, but the output is complete only if the call ends with
        OK.
      parameters:
      - name: Quorate-Key
        in: header
        description: The key; optional for decryption.
        schema:
          type: string
      - name: Quorate-Context
        in: header
        description: The context, as a JSON object.
        schema:
          type: string
      - name: Quorate-Claims
        in: header
        description: The caller's claims, as a JSON object.
        schema:
          type: string
      - name: Quorate-Approval
        in: header
        description: ApprovalOptions, as a JSON object.
        schema:
          type: string
      requestBody:
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
        default:
          $ref: '#/components/responses/Error'
  /v1/encrypt-each:
    post:
      operationId: encryptEach
      tags:
      - Records
      description: Does Gateway.Encrypt for each item.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EncryptEachRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptEachResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/decrypt-each:
    post:
      operationId: decryptEach
      tags:
      - Records
      description: Does Gateway.Decrypt for each item.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DecryptEachRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DecryptEachResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/reencrypt-each:
    post:
      operationId: reencryptEach
      tags:
      - Records
      description: Does Gateway.Reencrypt for each item.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ReencryptEachRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptEachResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/generate-data-key-each:
    post:
      operationId: generateDataKeyEach
      tags:
      - Records
      description: Does Gateway.GenerateDataKey for each item.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GenerateDataKeyEachRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GenerateDataKeyEachResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/derive-each:
    post:
      operationId: deriveEach
      tags:
      - Records
      description: Does Gateway.Derive for each item.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DeriveEachRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeriveEachResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/list-signing-keys:
    post:
      operationId: listSigningKeys
      tags:
      - Signing
      description: Lists the newest version of each enabled signing key that is granted to the gateway.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListSigningKeysRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListSigningKeysResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/get-signing-key:
    post:
      operationId: getSigningKey
      tags:
      - Signing
      description: Returns a verified public key.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetSigningKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GetSigningKeyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/sign-message:
    post:
      operationId: signMessage
      tags:
      - Signing
      description: Signs a message. ECDSA hashes it with SHA-256.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SignMessageRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SignatureResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/sign-digest:
    post:
      operationId: signDigest
      tags:
      - Signing
      description: Signs a digest with an ECDSA or RSA key. The grant must name the operation sign-digest.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SignDigestRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SignatureResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/verify-message:
    post:
      operationId: verifyMessage
      tags:
      - Signing
      description: Checks a signature, with the errors of Gateway.Verify.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/VerifyMessageRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/VerifyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/verify-digest:
    post:
      operationId: verifyDigest
      tags:
      - Signing
      description: 'Checks a signature of a digest. Compute it yourself: with ECDSA, anybody can make up one with a matching
        signature.'
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/VerifyDigestRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/VerifyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/list-oaep-keys:
    post:
      operationId: listOaepKeys
      tags:
      - Oaep
      description: Lists each enabled version of the RSA-OAEP keys that are granted to the gateway, the newest of a key first.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListOaepKeysRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListOaepKeysResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/get-oaep-key:
    post:
      operationId: getOaepKey
      tags:
      - Oaep
      description: Returns a verified public key.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetOaepKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GetOaepKeyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/encrypt-oaep:
    post:
      operationId: encryptOaep
      tags:
      - Oaep
      description: Encrypts as anybody can who has the public key. It asks no quorum.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EncryptOaepRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EncryptResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/decrypt-oaep:
    post:
      operationId: decryptOaep
      tags:
      - Oaep
      description: Decrypts with the named version, or any. Every ciphertext that does not open gets the same error and message.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DecryptOaepRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DecryptResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/create-key:
    post:
      operationId: createKey
      tags:
      - Keys
      description: Creates a key, which works when the call returns. A taken name is the error ALREADY_EXISTS.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CreateKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/KeyDescription'
        default:
          $ref: '#/components/responses/Error'
  /v1/describe-key:
    post:
      operationId: describeKey
      tags:
      - Keys
      description: Returns a key's settings and state, as the nodes have just signed them.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DescribeKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/KeyDescription'
        default:
          $ref: '#/components/responses/Error'
  /v1/list-managed-keys:
    post:
      operationId: listManagedKeys
      tags:
      - Keys
      description: Lists a page of the keys under the prefix. Unlike DescribeKey, it verifies nothing.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListManagedKeysRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListManagedKeysResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/update-key:
    post:
      operationId: updateKey
      tags:
      - Keys
      description: Changes a key's description and tags, or lets it sign digests.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UpdateKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UpdateKeyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/rotate-key:
    post:
      operationId: rotateKey
      tags:
      - Keys
      description: Creates the next version of a key. Earlier versions still decrypt and verify.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RotateKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RotateKeyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/disable-key:
    post:
      operationId: disableKey
      tags:
      - Keys
      description: Stops every use of a key.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DisableKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DisableKeyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/enable-key:
    post:
      operationId: enableKey
      tags:
      - Keys
      description: Enables all versions of a key, unless operators have disabled it.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/EnableKeyRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EnableKeyResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/schedule-key-deletion:
    post:
      operationId: scheduleKeyDeletion
      tags:
      - Keys
      description: Stops every use of a key, and has it destroyed after a wait. A pending deletion keeps its time.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ScheduleKeyDeletionRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ScheduleKeyDeletionResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/cancel-key-deletion:
    post:
      operationId: cancelKeyDeletion
      tags:
      - Keys
      description: Returns a key to the state that it had before ScheduleKeyDeletion.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CancelKeyDeletionRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CancelKeyDeletionResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/get-approval:
    post:
      operationId: getApproval
      tags:
      - Approvals
      description: Returns a request. One that has expired is the error NOT_FOUND.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GetApprovalRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Approval'
        default:
          $ref: '#/components/responses/Error'
  /v1/list-approvals:
    post:
      operationId: listApprovals
      tags:
      - Approvals
      description: Lists the unexpired requests, the oldest first.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ListApprovalsRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ListApprovalsResponse'
        default:
          $ref: '#/components/responses/Error'
  /v1/cancel-approval:
    post:
      operationId: cancelApproval
      tags:
      - Approvals
      description: Takes a request back, and returns it. One that is spent or rejected stays so.
      requestBody:
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CancelApprovalRequest'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Approval'
        default:
          $ref: '#/components/responses/Error'
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
  responses:
    Error:
      description: A failure.
      headers:
        Retry-After:
          description: Seconds until a used-up limit is reset.
          schema:
            type: integer
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
  schemas:
    GetKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: the newest'
    GetKeyResponse:
      type: object
      required:
      - name
      - version
      - purpose
      - publicKey
      - threshold
      - nodes
      properties:
        name:
          type: string
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
        purpose:
          type: string
          description: '"decrypt", "sign", "derive" or "wrap"'
        publicKey:
          type: string
          format: byte
          description: As in SigningKey if the purpose is "sign", and as in OaepKey for RSA-OAEP. For a hybrid version that
            decrypts, the SDK's encoded EncryptionKey (QENK). Otherwise 32 bytes.
        threshold:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
        nodes:
          type: array
          items:
            type: integer
            format: int64
            minimum: 0
            maximum: 4294967295
          description: the indices of the nodes that hold shares
    ListKeysRequest:
      type: object
      additionalProperties: false
      properties: {}
    ListKeysResponse:
      type: object
      required:
      - names
      properties:
        names:
          type: array
          items:
            type: string
    ApprovalOptions:
      type: object
      description: 'Asks for the approval of a use, or spends one. It has no effect with a key that demands none.


        A use that lacks its approval fails with PERMISSION_DENIED. The metadata `quorate-approval-state` is then "required",
        "pending", "rejected", "cancelled", "spent", "expired" or "different", and `quorate-approval-id` names the request.'
      additionalProperties: false
      properties:
        reason:
          type: string
          nullable: true
          description: Asks the approvers, who read this line. The same call continues its request while that is open.
        id:
          type: string
          nullable: true
          description: 'In place of `reason`: spends this request, and never makes another. Key, context and data must be
            as they were.'
        waitSeconds:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: 'How long the call waits for the approvers, at most 3,600. Batches and calls that encrypt cannot be
            continued later: they need this field, and their request expires with the wait.'
        lifeSeconds:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: 'The time from asking to using, at most 3,600; 0: 900, or `waitSeconds` if that is more.'
      nullable: true
    EncryptRequest:
      type: object
      additionalProperties: false
      required:
      - plaintext
      properties:
        key:
          type: string
          nullable: true
        plaintext:
          type: string
          format: byte
          nullable: false
          description: at most 2 MiB; a stream has no limit
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
          description: needed again to decrypt; not stored in the ciphertext
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    EncryptResponse:
      type: object
      required:
      - ciphertext
      - version
      properties:
        ciphertext:
          type: string
          format: byte
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
    DecryptRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
          description: 'optional: refuse a ciphertext of any other key'
        ciphertext:
          type: string
          format: byte
          nullable: true
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    DecryptResponse:
      type: object
      required:
      - plaintext
      - key
      - version
      properties:
        plaintext:
          type: string
          format: byte
        key:
          type: string
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
    ReencryptRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
          description: 'the key of the result; empty: the ciphertext''s own'
        ciphertext:
          type: string
          format: byte
          nullable: true
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
        newContext:
          type: object
          additionalProperties:
            type: string
          nullable: true
          description: 'empty: the context stays'
        fromKey:
          type: string
          nullable: true
          description: 'optional: the key, or its alias, that the ciphertext must belong to'
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    GenerateDataKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        withoutPlaintext:
          type: boolean
          nullable: true
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    GenerateDataKeyResponse:
      type: object
      required:
      - plaintext
      - ciphertext
      - version
      properties:
        plaintext:
          type: string
          format: byte
        ciphertext:
          type: string
          format: byte
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
    SignRequest:
      type: object
      additionalProperties: false
      required:
      - message
      properties:
        key:
          type: string
          nullable: true
        message:
          type: string
          format: byte
          nullable: false
          description: nodes see it
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
          description: not part of what is signed
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    SignResponse:
      type: object
      required:
      - signature
      - version
      properties:
        signature:
          type: string
          format: byte
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
    VerifyRequest:
      type: object
      additionalProperties: false
      required:
      - message
      properties:
        key:
          type: string
          nullable: true
        message:
          type: string
          format: byte
          nullable: false
        signature:
          type: string
          format: byte
          nullable: true
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: any version'
    VerifyResponse:
      type: object
      required:
      - version
      properties:
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          description: the version that has signed
    DeriveRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        input:
          type: string
          format: byte
          nullable: true
          description: at most 64 KiB
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
          description: part of the input
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: required unless `newest` is set, since each version derives other secrets
        newest:
          type: boolean
          nullable: true
          description: use the newest version, whose secrets change at every rotation
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    DeriveResponse:
      type: object
      required:
      - secret
      - version
      properties:
        secret:
          type: string
          format: byte
          description: 64 bytes
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
    WrapRequest:
      type: object
      additionalProperties: false
      required:
      - plaintext
      properties:
        key:
          type: string
          nullable: true
        plaintext:
          type: string
          format: byte
          nullable: false
          description: at most 64 KiB
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
        associatedData:
          type: string
          format: byte
          nullable: true
          description: needed again to unwrap; no node sees it
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    WrapResponse:
      type: object
      required:
      - wrapped
      - version
      properties:
        wrapped:
          type: string
          format: byte
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
    UnwrapRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        wrapped:
          type: string
          format: byte
          nullable: true
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
        associatedData:
          type: string
          format: byte
          nullable: true
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: 'required: the one that Wrap returned'
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    UnwrapResponse:
      type: object
      required:
      - plaintext
      properties:
        plaintext:
          type: string
          format: byte
    EncryptBatchRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        plaintexts:
          type: array
          items:
            type: string
            format: byte
          nullable: true
          description: at most 2 MiB in all
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    EncryptBatchResponse:
      type: object
      required:
      - ciphertexts
      - version
      properties:
        ciphertexts:
          type: array
          items:
            type: string
            format: byte
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
    DecryptBatchRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
          description: 'optional: refuse ciphertexts of any other key'
        ciphertexts:
          type: array
          items:
            type: string
            format: byte
          nullable: true
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    DecryptResult:
      type: object
      description: Has either a plaintext, or an error with its code.
      required:
      - error
      - code
      properties:
        plaintext:
          type: string
          format: byte
          description: absent if the item has failed
        error:
          type: string
          description: the message; empty if the item was decrypted
        code:
          type: string
          description: as in `quorate-error-code`; empty if the item was decrypted
    DecryptBatchResponse:
      type: object
      required:
      - results
      properties:
        results:
          type: array
          items:
            $ref: '#/components/schemas/DecryptResult'
    SignBatchRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        messages:
          type: array
          items:
            type: string
            format: byte
          nullable: true
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    SignBatchResponse:
      type: object
      required:
      - signatures
      - version
      properties:
        signatures:
          type: array
          items:
            type: string
            format: byte
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
    DeriveBatchRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        inputs:
          type: array
          items:
            type: string
            format: byte
          nullable: true
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: required unless `newest` is set
        newest:
          type: boolean
          nullable: true
          description: as in DeriveRequest
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    DeriveBatchResponse:
      type: object
      required:
      - secrets
      - version
      properties:
        secrets:
          type: array
          items:
            type: string
            format: byte
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
    EncryptEachRequest:
      type: object
      additionalProperties: false
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/EncryptRequest'
          nullable: true
    ItemError:
      type: object
      description: What the single call would have failed with.
      required:
      - error
      - message
      - code
      - retryable
      - retryAfterSeconds
      properties:
        error:
          type: string
          description: the word of the metadata `quorate-error`, such as "denied" or "badCiphertext"
        message:
          type: string
        code:
          type: string
          description: as in `quorate-error-code`
        retryable:
          type: boolean
          description: as in `quorate-retryable`
        retryAfterSeconds:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          description: 0 unless a pause is known
    EncryptOutcome:
      type: object
      description: Has either a response or an error.
      required:
      - response
      - error
      properties:
        response:
          type: object
          nullable: true
          allOf:
          - $ref: '#/components/schemas/EncryptResponse'
        error:
          type: object
          nullable: true
          allOf:
          - $ref: '#/components/schemas/ItemError'
    EncryptEachResponse:
      type: object
      required:
      - results
      properties:
        results:
          type: array
          items:
            $ref: '#/components/schemas/EncryptOutcome'
    DecryptEachRequest:
      type: object
      additionalProperties: false
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/DecryptRequest'
          nullable: true
    DecryptOutcome:
      type: object
      description: Has either a response or an error.
      required:
      - response
      - error
      properties:
        response:
          type: object
          nullable: true
          allOf:
          - $ref: '#/components/schemas/DecryptResponse'
        error:
          type: object
          nullable: true
          allOf:
          - $ref: '#/components/schemas/ItemError'
    DecryptEachResponse:
      type: object
      required:
      - results
      properties:
        results:
          type: array
          items:
            $ref: '#/components/schemas/DecryptOutcome'
    ReencryptEachRequest:
      type: object
      additionalProperties: false
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/ReencryptRequest'
          nullable: true
    GenerateDataKeyEachRequest:
      type: object
      additionalProperties: false
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/GenerateDataKeyRequest'
          nullable: true
    GenerateDataKeyOutcome:
      type: object
      description: Has either a response or an error.
      required:
      - response
      - error
      properties:
        response:
          type: object
          nullable: true
          allOf:
          - $ref: '#/components/schemas/GenerateDataKeyResponse'
        error:
          type: object
          nullable: true
          allOf:
          - $ref: '#/components/schemas/ItemError'
    GenerateDataKeyEachResponse:
      type: object
      required:
      - results
      properties:
        results:
          type: array
          items:
            $ref: '#/components/schemas/GenerateDataKeyOutcome'
    DeriveEachRequest:
      type: object
      additionalProperties: false
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/DeriveRequest'
          nullable: true
    DeriveOutcome:
      type: object
      description: Has either a response or an error.
      required:
      - response
      - error
      properties:
        response:
          type: object
          nullable: true
          allOf:
          - $ref: '#/components/schemas/DeriveResponse'
        error:
          type: object
          nullable: true
          allOf:
          - $ref: '#/components/schemas/ItemError'
    DeriveEachResponse:
      type: object
      required:
      - results
      properties:
        results:
          type: array
          items:
            $ref: '#/components/schemas/DeriveOutcome'
    ListSigningKeysRequest:
      type: object
      additionalProperties: false
      properties: {}
    SigningKey:
      type: object
      required:
      - name
      - version
      - algorithm
      - publicKey
      - spki
      - pem
      properties:
        name:
          type: string
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
        algorithm:
          type: string
          description: '"ed25519", "ecdsa-p256", "ecdsa-secp256k1", or "rsa-" and the bits; more may come'
        publicKey:
          type: string
          format: byte
          description: 32 bytes for Ed25519; for ECDSA an uncompressed SEC1 point of 65 bytes; for RSA PKCS#1 in DER
        spki:
          type: string
          format: byte
          description: the SubjectPublicKeyInfo in DER
        pem:
          type: string
          description: the same in PEM
    ListSigningKeysResponse:
      type: object
      required:
      - keys
      properties:
        keys:
          type: array
          items:
            $ref: '#/components/schemas/SigningKey'
    GetSigningKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: the newest'
    GetSigningKeyResponse:
      type: object
      required:
      - key
      properties:
        key:
          $ref: '#/components/schemas/SigningKey'
    SignMessageRequest:
      type: object
      additionalProperties: false
      required:
      - message
      properties:
        key:
          type: string
          nullable: true
        message:
          type: string
          format: byte
          nullable: false
          description: at most 64 KiB; nodes see it
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
          description: not part of what is signed
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: the newest. Otherwise the call fails unless this version is the newest'
        format:
          type: string
          nullable: true
        hash:
          type: string
          nullable: true
        padding:
          type: string
          nullable: true
        saltLength:
          type: string
          nullable: true
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    SignatureResponse:
      type: object
      required:
      - signature
      - version
      - recoveryId
      properties:
        signature:
          type: string
          format: byte
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
        recoveryId:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          description: 'secp256k1 only: selects the public key among those that fit the signature'
    SignDigestRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        digest:
          type: string
          format: byte
          nullable: true
          description: 32 bytes; for RSA, as many as `hash` gives
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
          description: not part of what is signed
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: the newest. Otherwise the call fails unless this version is the newest'
        format:
          type: string
          nullable: true
        hash:
          type: string
          nullable: true
        padding:
          type: string
          nullable: true
        saltLength:
          type: string
          nullable: true
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    VerifyMessageRequest:
      type: object
      additionalProperties: false
      required:
      - message
      properties:
        key:
          type: string
          nullable: true
        message:
          type: string
          format: byte
          nullable: false
        signature:
          type: string
          format: byte
          nullable: true
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: any version'
        format:
          type: string
          nullable: true
        hash:
          type: string
          nullable: true
        padding:
          type: string
          nullable: true
        saltLength:
          type: string
          nullable: true
    VerifyDigestRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        digest:
          type: string
          format: byte
          nullable: true
          description: 32 bytes; for RSA, as many as `hash` gives
        signature:
          type: string
          format: byte
          nullable: true
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: any version'
        format:
          type: string
          nullable: true
        hash:
          type: string
          nullable: true
        padding:
          type: string
          nullable: true
        saltLength:
          type: string
          nullable: true
    ListOaepKeysRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
          description: 'optional: list only the versions of this key'
    OaepKey:
      type: object
      required:
      - name
      - version
      - algorithm
      - publicKey
      - spki
      - pem
      - superseded
      properties:
        name:
          type: string
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
        algorithm:
          type: string
          description: '"rsa-oaep-" and the bits'
        publicKey:
          type: string
          format: byte
          description: PKCS#1 in DER
        spki:
          type: string
          format: byte
          description: the SubjectPublicKeyInfo in DER
        pem:
          type: string
          description: the same in PEM
        superseded:
          type: boolean
          description: whether the key has a newer version
    ListOaepKeysResponse:
      type: object
      required:
      - keys
      properties:
        keys:
          type: array
          items:
            $ref: '#/components/schemas/OaepKey'
    GetOaepKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: the newest'
    GetOaepKeyResponse:
      type: object
      required:
      - key
      properties:
        key:
          $ref: '#/components/schemas/OaepKey'
    EncryptOaepRequest:
      type: object
      additionalProperties: false
      required:
      - plaintext
      properties:
        key:
          type: string
          nullable: true
        plaintext:
          type: string
          format: byte
          nullable: false
          description: at most the bytes of the modulus, less 2 and twice those of a digest of `hash`
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: the newest'
        hash:
          type: string
          nullable: true
        mgfHash:
          type: string
          nullable: true
        label:
          type: string
          format: byte
          nullable: true
          description: needed again to decrypt
    DecryptOaepRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        ciphertext:
          type: string
          format: byte
          nullable: true
        context:
          type: object
          additionalProperties:
            type: string
          nullable: true
          description: 'for logs and grants only: the ciphertext is not bound to it'
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '0: try the enabled ones, newest first, each as a use. Required with `approval`'
        hash:
          type: string
          nullable: true
        mgfHash:
          type: string
          nullable: true
        label:
          type: string
          format: byte
          nullable: true
        claims:
          type: object
          additionalProperties:
            type: string
          nullable: true
        approval:
          $ref: '#/components/schemas/ApprovalOptions'
    CreateKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        purpose:
          type: string
          nullable: true
          description: 'required: "decrypt", "sign", "derive" or "wrap"'
        algorithm:
          type: string
          nullable: true
          description: 'only to sign: "ed25519" (the default), "ecdsa-p256" or "ecdsa-secp256k1"'
        description:
          type: string
          nullable: true
          description: one line of at most 1,024 bytes
        tags:
          type: object
          additionalProperties:
            type: string
          nullable: true
          description: at most 32
        allowDigests:
          type: boolean
          nullable: true
          description: 'only for ECDSA: also grants SignDigest, whose messages nodes cannot see'
    KeyDescription:
      type: object
      required:
      - name
      - version
      - purpose
      - algorithm
      - hybrid
      - state
      - description
      - tags
      - deletionTime
      properties:
        name:
          type: string
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          description: the newest
        purpose:
          type: string
        algorithm:
          type: string
          description: as in SigningKey or OaepKey; empty for other keys
        hybrid:
          type: boolean
          description: whether the newest version outlasts a quantum computer; the mandate decides that
        state:
          type: string
          description: '"active", "disabled" or "pending-deletion"'
        description:
          type: string
        tags:
          type: object
          additionalProperties:
            type: string
        deletionTime:
          type: string
          description: empty unless a deletion is pending
    DescribeKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
    ListManagedKeysRequest:
      type: object
      additionalProperties: false
      properties:
        after:
          type: string
          nullable: true
          description: '`next` of the previous page; empty for the first'
    ListedKey:
      type: object
      required:
      - name
      - version
      - purpose
      - state
      - tags
      properties:
        name:
          type: string
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
        purpose:
          type: string
        state:
          type: string
          description: as in KeyDescription, or "pending" if its creation has not finished
        tags:
          type: object
          additionalProperties:
            type: string
    ListManagedKeysResponse:
      type: object
      required:
      - keys
      - next
      properties:
        keys:
          type: array
          items:
            $ref: '#/components/schemas/ListedKey'
          description: by name
        next:
          type: string
          description: empty on the last page
    UpdateKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        description:
          type: string
          nullable: true
          description: 'empty: it stays'
        removeDescription:
          type: boolean
          nullable: true
        tags:
          type: object
          additionalProperties:
            type: string
          nullable: true
          description: added or replaced; the others stay
        removeTags:
          type: array
          items:
            type: string
          nullable: true
        allowDigests:
          type: boolean
          nullable: true
          description: as in CreateKey; false changes nothing
    UpdateKeyResponse:
      type: object
      properties: {}
    RotateKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        fromVersion:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: if set, a key that is past this version stays as it is, so the call is safe to repeat
    RotateKeyResponse:
      type: object
      required:
      - version
      properties:
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          description: the newest
    DisableKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
    DisableKeyResponse:
      type: object
      properties: {}
    EnableKeyRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
    EnableKeyResponse:
      type: object
      properties: {}
    ScheduleKeyDeletionRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
        afterSeconds:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          nullable: true
          description: '7 to 30 days, or less if the mandate allows quick deletion; 0: 30 days'
    ScheduleKeyDeletionResponse:
      type: object
      required:
      - deletionTime
      properties:
        deletionTime:
          type: string
    CancelKeyDeletionRequest:
      type: object
      additionalProperties: false
      properties:
        key:
          type: string
          nullable: true
    CancelKeyDeletionResponse:
      type: object
      properties: {}
    GetApprovalRequest:
      type: object
      additionalProperties: false
      properties:
        id:
          type: string
          nullable: true
    Approval:
      type: object
      required:
      - id
      - state
      - key
      - version
      - operation
      - reason
      - digests
      - approvers
      - approvedBy
      - needed
      - rejection
      - expiryTime
      properties:
        id:
          type: string
          description: approvers give it to `quorate order approve`
        state:
          type: string
          description: '"pending", "approved", "rejected", "cancelled" or "spent"'
        key:
          type: string
        version:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
        operation:
          type: string
          description: '"decrypt", "sign", "sign-digest", "derive" or "wrap"'
        reason:
          type: string
        digests:
          type: array
          items:
            type: string
          description: the SHA-256 of each item in hexadecimal, as approvers see it
        approvers:
          type: array
          items:
            type: string
        approvedBy:
          type: array
          items:
            type: string
        needed:
          type: integer
          format: int64
          minimum: 0
          maximum: 4294967295
          description: the number of approvers who must sign
        rejection:
          type: string
          description: the reason of the approver who has rejected it
        expiryTime:
          type: string
    ListApprovalsRequest:
      type: object
      additionalProperties: false
      properties: {}
    ListApprovalsResponse:
      type: object
      required:
      - approvals
      properties:
        approvals:
          type: array
          items:
            $ref: '#/components/schemas/Approval'
    CancelApprovalRequest:
      type: object
      additionalProperties: false
      properties:
        id:
          type: string
          nullable: true
    Error:
      type: object
      required:
      - error
      - message
      properties:
        error:
          type: string
          description: invalid, bad_ciphertext, bad_signature, wrong_purpose or disabled (400), unauthenticated (401), denied
            (403), not_found (404), exists (409), too_large (413), throttled (429), internal (500), unsupported (501), verification
            (502), unavailable (503)
        message:
          type: string
          description: for people
        code:
          type: string
          description: 'the stable code, such as unknown_key or frozen: see docs/reference/errors.md'
        fields:
          type: object
          additionalProperties: true
          description: what the error is about
        retryable:
          type: boolean
          description: whether the same call may succeed later
        remedy:
          type: object
          nullable: true
          required:
          - command
          - argv
          - needs_input
          properties:
            command:
              type: string
              description: a line for a shell
            argv:
              type: array
              items:
                type: string
            needs_input:
              type: boolean
              description: whether a person must decide or fill in a value
        approval:
          $ref: '#/components/schemas/MissingApproval'
    MissingApproval:
      type: object
      description: Only with `denied`, if a use lacks its approval.
      required:
      - state
      - id
      properties:
        state:
          type: string
          description: required, pending, rejected, cancelled, spent, expired or different
        id:
          type: string
          description: the request for approval; empty if there is none
