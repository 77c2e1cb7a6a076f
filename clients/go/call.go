package quorate

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/quorate/quorate/clients/go/gatewayv1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// caller stands between the generated stubs and the connection, so every call gets the same treatment.
type caller struct {
	conn *grpc.ClientConn
	settings
}

// Invoke makes a call that has one request and one response, with its deadline and its retries.
func (c *caller) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	if lacksPayload(request) {
		return newError(CodeInvalidInput, "a plaintext, message or input is nil: pass []byte{} if you mean no bytes")
	}
	if _, hasDeadline := ctx.Deadline(); !hasDeadline {
		wait := time.Duration(approvalOf(request).GetWaitSeconds()) * time.Second
		limited, cancel := context.WithDeadline(ctx, time.Now().Add(c.timeout).Add(wait))
		defer cancel()
		ctx = limited
	}
	for retry := 0; ; retry++ {
		err := c.attempt(ctx, method, request, response, options)
		var failure *Error
		if !errors.As(err, &failure) || !failure.Retryable || retry == c.retries || !isRepeatable(request) {
			return err
		}
		pause := pauseBefore(retry, failure.RetryAfter)
		// The failure tells the caller more than the timeout would in which this pause ends.
		if deadline, _ := ctx.Deadline(); pause >= time.Until(deadline) {
			return err
		}
		if err := sleep(ctx, pause); err != nil {
			return fromStatus(ctx, err, nil)
		}
	}
}

func (c *caller) attempt(ctx context.Context, method string, request, response any, options []grpc.CallOption) error {
	ctx, err := c.authorize(ctx)
	if err != nil {
		return err
	}
	var trailer metadata.MD
	err = c.conn.Invoke(ctx, method, request, response, append([]grpc.CallOption{grpc.Trailer(&trailer)}, options...)...)
	if err == nil {
		markEmptyPlaintexts(response)
		return nil
	}
	return sendFailure(ctx, err, trailer, request)
}

// sendFailure tells a request that cannot be encoded from other failures. gRPC reports it as an internal error.
func sendFailure(ctx context.Context, err error, trailer metadata.MD, request any) error {
	if message, ok := request.(proto.Message); ok && len(trailer) == 0 {
		if _, err := proto.Marshal(message); err != nil {
			return newError(CodeInvalidInput, err.Error())
		}
	}
	return fromStatus(ctx, err, trailer)
}

// authorize returns the context with the token as its only authorization.
func (c *caller) authorize(ctx context.Context) (context.Context, error) {
	if c.token == nil {
		return ctx, nil
	}
	token, err := c.token(ctx)
	if err != nil && ctx.Err() != nil {
		return nil, fromStatus(ctx, err, nil)
	}
	if err != nil {
		return nil, &Error{Code: CodeUnauthenticated, Message: "the token source has failed: " + err.Error(), cause: err}
	}
	token = strings.TrimSpace(token)
	// gRPC's own complaint about a header can quote its value.
	if token == "" || strings.IndexFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) >= 0 {
		return nil, newError(CodeUnauthenticated, "a token is one word of printable ASCII")
	}
	headers, _ := metadata.FromOutgoingContext(ctx)
	headers = headers.Copy()
	headers.Set("authorization", "Bearer "+token)
	return metadata.NewOutgoingContext(ctx, headers), nil
}

func approvalOf(request any) *gatewayv1.ApprovalOptions {
	if use, ok := request.(interface {
		GetApproval() *gatewayv1.ApprovalOptions
	}); ok {
		return use.GetApproval()
	}
	return nil
}
