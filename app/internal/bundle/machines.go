package bundle

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"time"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/server/diagnostics"
)

// Limits on the response of one machine, which is kept in memory until it is complete.
const (
	machineBytes = 32 << 20
	machineFiles = 32
	// networkTimeout is added to the time that a machine allows itself.
	networkTimeout = 5 * time.Second
)

// singleName stands for the name of a machine that runs alone.
const singleName = "single"

// AddMachine adds the files that a machine sends in time, and lists the rest as missing.
func (w *Writer) AddMachine(ctx context.Context, c controlv1connect.DiagnosticsServiceClient, m *controlv1.BundleMachine, cpuProfile time.Duration) {
	name := cmp.Or(m.GetName(), singleName)
	dir := path.Join("machines", name)
	in := received{files: map[string][]byte{}, errors: map[string]string{}}
	if err := in.fetch(ctx, c, m.GetName(), cpuProfile); err != nil {
		w.AddMissing(dir, Reason(err))
	}
	for file, reason := range in.errors {
		w.AddMissing(path.Join(dir, file), reason)
	}
	files := slices.AppendSeq([]string{}, maps.Keys(in.files))
	slices.Sort(files)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.manifest.Machines = append(w.manifest.Machines, Machine{name, m.GetBuild(), files})
	for _, file := range files {
		w.write(path.Join(dir, file), in.files[file])
	}
}

// received holds a machine's response, by file name.
type received struct {
	files  map[string][]byte
	errors map[string]string
}

// fetch reads a machine's response. It does not trust the machine, because an operator will unpack the archive.
func (r received) fetch(ctx context.Context, c controlv1connect.DiagnosticsServiceClient, machine string, cpuProfile time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, cpuProfile+diagnostics.FileTimeout+networkTimeout)
	defer cancel()
	stream, err := c.GetDiagnostics(ctx, &controlv1.GetDiagnosticsRequest{Machine: machine, CpuProfileUs: cpuProfile.Microseconds()})
	if err != nil {
		return err
	}
	defer func() {
		cancel() // Close would read the rest
		_ = stream.Close()
	}()
	validName, size := regexp.MustCompile(`^[a-z][a-z0-9_.-]{0,63}$`), 0
	for stream.Receive() {
		m := stream.Msg()
		switch size += len(m.GetData()) + len(m.GetError()); {
		case !validName.MatchString(m.GetFile()):
			return fmt.Errorf("it sent a file with the invalid name %.80q", m.GetFile())
		case size > machineBytes, len(r.files)+len(r.errors) > machineFiles:
			return fmt.Errorf("it sent more than %d MiB or %d files; the rest is omitted", machineBytes>>20, machineFiles)
		case m.GetError() != "":
			r.errors[m.GetFile()] = m.GetError()
		default:
			r.files[m.GetFile()] = append(r.files[m.GetFile()], m.GetData()...)
		}
	}
	return stream.Err()
}
