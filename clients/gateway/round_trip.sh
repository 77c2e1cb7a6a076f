#!/usr/bin/env bash
# Encrypts and decrypts through `quorate-gateway api` with curl.
#
#   ./round_trip.sh http://127.0.0.1:8300 demo hello
set -euo pipefail
url=$1 key=$2 text=$3

# Without --noproxy, curl would send the plaintext to a proxy that the environment names.
call() {
    curl --noproxy '*' --silent --show-error --fail-with-body --request POST --upload-file - \
        --header "Quorate-Key: $key" --header 'Quorate-Context: {"app": "example"}' "$url/v1/$1"
}

printf '%s\n' "$text" | call encrypt-stream | call decrypt-stream
