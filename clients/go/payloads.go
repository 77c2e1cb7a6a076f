package quorate

// gRPC sends nil and empty bytes alike. But nil is how Go reads a database's NULL, and the plaintext of a failed item,
// so encrypting it would turn a missing value into an empty one.

import "github.com/quorate/quorate/clients/go/gatewayv1"

// lacksPayload returns whether a request has nil in place of data that the gateway would take for empty.
func lacksPayload(request any) bool {
	switch request := request.(type) {
	case interface{ GetPlaintext() []byte }:
		return request.GetPlaintext() == nil
	case interface{ GetMessage() []byte }:
		return request.GetMessage() == nil
	case *gatewayv1.EncryptBatchRequest:
		return hasNil(request.GetPlaintexts())
	case *gatewayv1.SignBatchRequest:
		return hasNil(request.GetMessages())
	case *gatewayv1.DeriveBatchRequest:
		return hasNil(request.GetInputs())
	case *gatewayv1.EncryptEachRequest:
		for _, item := range request.GetItems() {
			if lacksPayload(item) {
				return true
			}
		}
	}
	return false
}

func hasNil(items [][]byte) bool {
	for _, item := range items {
		if item == nil {
			return true
		}
	}
	return false
}

// markEmptyPlaintexts keeps a decrypted empty value from being nil, so that it can be encrypted again.
func markEmptyPlaintexts(response any) {
	switch response := response.(type) {
	case *gatewayv1.DecryptResponse:
		response.Plaintext = orEmpty(response.Plaintext)
	case *gatewayv1.UnwrapResponse:
		response.Plaintext = orEmpty(response.Plaintext)
	case *gatewayv1.DecryptEachResponse:
		for _, result := range response.Results {
			if result.Response != nil {
				markEmptyPlaintexts(result.Response)
			}
		}
	}
}

func orEmpty(data []byte) []byte {
	if data == nil {
		return []byte{}
	}
	return data
}
