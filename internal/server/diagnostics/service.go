// Package diagnostics provides a process's part of a debug bundle: its recent log, its profiles and the files that its owner adds.
package diagnostics

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/server/panics"
)

const (
	// MaxCPUProfile is the longest CPU profile.
	MaxCPUProfile = time.Minute
	// FileTimeout is how long a file may take, in addition to the duration of the CPU profile.
	FileTimeout = 10 * time.Second
	// MaxMessageBytes limits a message of the response.
	MaxMessageBytes = 2 * chunkBytes
	chunkBytes      = 256 << 10
)

// WriteFunc writes the content of a file. What it has written before an error is sent too.
type WriteFunc func(ctx context.Context, w io.Writer) error

// Files holds files by name.
type Files map[string]WriteFunc

// Service implements DiagnosticsService for one machine.
type Service struct {
	Machine string
	Files   Files // in addition to the profiles
	Log     *slog.Logger
}

// result is a finished file.
type result struct {
	name    string
	content bytes.Buffer
	err     error
}

// GetDiagnostics implements DiagnosticsService. It writes the files concurrently, so that a deadlock or a stalled disk
// withholds only those that it affects.
func (s *Service) GetDiagnostics(
	ctx context.Context, r *controlv1.GetDiagnosticsRequest, stream *connect.ServerStream[controlv1.GetDiagnosticsResponse],
) error {
	if err := s.check(r); err != nil {
		return err
	}
	s.Log.Info("collecting diagnostics for a debug bundle", "by", r.GetActor())
	cpu := time.Duration(r.GetCpuProfileUs()) * time.Microsecond
	ctx, cancel := context.WithTimeout(ctx, cpu+FileTimeout)
	defer cancel()
	pending := profiles(cpu)
	maps.Copy(pending, s.Files)
	results := make(chan *result, len(pending))
	for name, write := range pending {
		go func() { // it may never return
			out := &result{name: name}
			defer func() { results <- out }()
			defer panics.Recover(s.Log, "the collection of "+name, &out.err)
			out.err = write(ctx, &out.content)
		}()
	}
	for len(pending) > 0 {
		select {
		case out := <-results:
			delete(pending, out.name)
			if err := out.send(stream); err != nil {
				return err
			}
		case <-ctx.Done():
			for name := range pending {
				if err := stream.Send(&controlv1.GetDiagnosticsResponse{File: name, Error: "the machine did not produce it in time"}); err != nil {
					return err
				}
			}
			return nil
		}
	}
	return nil
}

func (s *Service) check(r *controlv1.GetDiagnosticsRequest) error {
	switch {
	case r.GetMachine() != "" && r.GetMachine() != s.Machine:
		return connect.NewError(connect.CodeNotFound, fmt.Errorf("machine %s runs at its address", s.Machine))
	case r.GetCpuProfileUs() < 0 || r.GetCpuProfileUs() > MaxCPUProfile.Microseconds():
		return connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("cpu_profile_us: must be between 0 and %s", MaxCPUProfile))
	default:
		return nil
	}
}

func (r *result) send(stream *connect.ServerStream[controlv1.GetDiagnosticsResponse]) error {
	for chunk := range slices.Chunk(r.content.Bytes(), chunkBytes) {
		if err := stream.Send(&controlv1.GetDiagnosticsResponse{File: r.name, Data: chunk}); err != nil {
			return err
		}
	}
	if r.err == nil {
		return nil
	}
	return stream.Send(&controlv1.GetDiagnosticsResponse{File: r.name, Error: strings.ToValidUTF8(fmt.Sprintf("%.1000s", r.err), "")})
}
