package quorate

import (
	"context"
	"io"

	"github.com/quorate/quorate/clients/go/gatewayv1"
	"google.golang.org/grpc"
)

// EncryptTo encrypts data of any size from src to dst. The request has the key, and perhaps a context, claims and an
// approval. Discard the output unless the error is nil.
//
// Errors of src and dst are returned as they are. After a failure, one Read of src may still be in progress.
func (c *Client) EncryptTo(ctx context.Context, dst io.Writer, src io.Reader, request *gatewayv1.StreamRequest) error {
	open := func(ctx context.Context) (pieces, error) { return c.EncryptStream(ctx) }
	return pipe(ctx, open, dst, src, request)
}

// DecryptTo reverses [Client.EncryptTo]. Each piece that it writes is authentic, but the output is complete only if the
// error is nil. A request with a Key refuses a ciphertext of any other key.
func (c *Client) DecryptTo(ctx context.Context, dst io.Writer, src io.Reader, request *gatewayv1.StreamRequest) error {
	open := func(ctx context.Context) (pieces, error) { return c.DecryptStream(ctx) }
	return pipe(ctx, open, dst, src, request)
}

// pieces is the stream of either direction.
type pieces interface {
	Send(*gatewayv1.StreamRequest) error
	Recv() (*gatewayv1.StreamResponse, error)
	CloseSend() error
}

// pipe reads while it writes, because the gateway stops taking input while its output is unread.
func pipe(ctx context.Context, open func(context.Context) (pieces, error), dst io.Writer, src io.Reader, first *gatewayv1.StreamRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := open(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(first); err != nil && err != io.EOF {
		return err
	}
	readFailure := make(chan error, 1)
	go func() {
		if err := upload(stream, src); err != nil {
			readFailure <- err
			// A clean end would make the gateway finish a valid ciphertext of only a part of the data.
			cancel()
		}
	}()
	err = download(stream, dst)
	select {
	case err = <-readFailure:
	default:
	}
	return err
}

// upload returns only the errors of src. The cause of a failed Send is the result of Recv.
func upload(stream pieces, src io.Reader) error {
	for {
		// gRPC may still use a message after Send, so each piece has its own buffer.
		piece := make([]byte, pieceSize)
		count, err := src.Read(piece)
		if count > 0 && stream.Send(&gatewayv1.StreamRequest{Data: piece[:count]}) != nil {
			return nil
		}
		if err == io.EOF {
			return stream.CloseSend()
		}
		if err != nil {
			return err
		}
	}
}

func download(stream pieces, dst io.Writer) error {
	for {
		piece, err := stream.Recv()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		count, err := dst.Write(piece.Data)
		if err != nil {
			return err
		}
		if count < len(piece.Data) {
			return io.ErrShortWrite
		}
	}
}

// NewStream opens a stream with the token, and translates its errors.
func (c *caller) NewStream(ctx context.Context, description *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	ctx, err := c.authorize(ctx)
	if err != nil {
		return nil, err
	}
	stream, err := c.conn.NewStream(ctx, description, method, options...)
	if err != nil {
		return nil, fromStatus(ctx, err, nil)
	}
	return &typedStream{ClientStream: stream, ctx: ctx}, nil
}

type typedStream struct {
	grpc.ClientStream
	// ctx is the caller's context. The stream's own one counts as cancelled after every failure.
	ctx context.Context
}

func (s *typedStream) SendMsg(message any) error {
	err := s.ClientStream.SendMsg(message)
	if err == nil || err == io.EOF {
		return err
	}
	return sendFailure(s.ctx, err, nil, message)
}

func (s *typedStream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	if err == nil || err == io.EOF {
		return err
	}
	return fromStatus(s.ctx, err, s.Trailer())
}

// pieceSize is in bytes, and matches the chunks of a ciphertext.
const pieceSize = 64 << 10
