package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/redact"
	"parley/internal/server/diagnostics"
	"parley/internal/server/storesfile"
	"parley/internal/textfile"
)

// diagnosticsAPI implements DebugBundleService and DiagnosticsService.
type diagnosticsAPI struct{ *Server }

// registerDiagnostics serves everything but the audit record on this node, whatever its state in Raft.
func (a *Server) registerDiagnostics(mux *http.ServeMux) {
	path, relay := controlv1connect.NewDiagnosticsServiceHandler(diagnosticsAPI{a}, a.handlerOptions()...)
	mux.Handle(path, a.authenticate(relay))
	path, bundles := controlv1connect.NewDebugBundleServiceHandler(diagnosticsAPI{a}, a.handlerOptions()...)
	mux.Handle(path, a.authenticate(bundles))
	mux.Handle(controlv1connect.DebugBundleServiceRecordBundleProcedure, a.forwardToLeader(a.authenticate(bundles)))
}

// ListBundleMachines implements DebugBundleService.
func (a diagnosticsAPI) ListBundleMachines(context.Context, *controlv1.ListBundleMachinesRequest) (*controlv1.ListBundleMachinesResponse, error) {
	out := &controlv1.ListBundleMachinesResponse{}
	a.n.FSM.Read(func(s *state.State) {
		for _, m := range s.SortedMachines() {
			runs := slices.DeleteFunc([]string{m.Name, m.Control, m.Cell, m.Edge}, func(id string) bool { return id == "" })
			out.Machines = append(out.Machines, &controlv1.BundleMachine{Name: m.Name, Build: m.Build, Runs: runs})
		}
	})
	if own := a.n.Config.Machine; own != nil && len(out.GetMachines()) == 0 {
		out.Machines = []*controlv1.BundleMachine{{Build: own.Build}}
	}
	return out, nil
}

// RedactBundleFile implements DebugBundleService.
func (a diagnosticsAPI) RedactBundleFile(_ context.Context, r *controlv1.RedactBundleFileRequest) (*controlv1.RedactBundleFileResponse, error) {
	var secrets []string
	if m := a.n.Config.Machine; m != nil && m.Secrets != nil {
		secrets = m.Secrets()
	}
	var shared [][]byte
	a.n.FSM.Read(func(s *state.State) {
		for _, v := range s.Shared {
			shared = append(shared, v.Value)
		}
	})
	for _, value := range shared {
		var stores storesfile.File
		_ = json.Unmarshal(value, &stores) // any other value has no files
		for _, content := range stores.Files {
			secrets = append(secrets, string(textfile.DecodeCredential(content)))
		}
	}
	redacted, err := redact.New(secrets...).JSON(r.GetJson())
	if err != nil {
		return nil, problem.Field("json", "is not valid JSON")
	}
	return &controlv1.RedactBundleFileResponse{Json: redacted}, nil
}

// RecordBundle implements DebugBundleService.
func (a diagnosticsAPI) RecordBundle(ctx context.Context, _ *controlv1.RecordBundleRequest) (*controlv1.RecordBundleResponse, error) {
	done, err := a.mutate(ctx, nil, state.Note, state.NoteBody{Action: "debug.bundle", Object: "cluster"})
	if err != nil {
		return nil, err
	}
	return &controlv1.RecordBundleResponse{Done: done}, nil
}

// GetDiagnostics implements DiagnosticsService by relaying the machine's response.
func (a diagnosticsAPI) GetDiagnostics(
	ctx context.Context, r *controlv1.GetDiagnosticsRequest, out *connect.ServerStream[controlv1.GetDiagnosticsResponse],
) error {
	var m state.Machine
	a.n.FSM.Read(func(s *state.State) { m = s.Machines[r.GetMachine()] })
	if m.Name != r.GetMachine() || m.Name == "" && a.n.Config.Machine == nil {
		return problem.New(problem.NotFound, "the cluster has no machine %.80q", r.GetMachine())
	}
	ctx, cancel := context.WithTimeout(ctx, diagnostics.MaxCPUProfile+diagnostics.FileTimeout+time.Minute)
	defer cancel()
	web, url := a.n.LocalEndpoint(m)
	machine := controlv1connect.NewDiagnosticsServiceClient(web, url, connect.WithReadMaxBytes(diagnostics.MaxMessageBytes))
	in, err := machine.GetDiagnostics(ctx, &controlv1.GetDiagnosticsRequest{Machine: m.Name, CpuProfileUs: r.GetCpuProfileUs(), Actor: callerOf(ctx).Actor})
	if err != nil {
		return machineError(err)
	}
	defer func() { _ = in.Close() }() // Err has the outcome
	for in.Receive() {
		if err := out.Send(in.Msg()); err != nil {
			return err
		}
	}
	return machineError(in.Err())
}

// machineError returns the error to relay for a failed call to a machine, or nil.
func machineError(err error) error {
	call, failed := errors.AsType[*connect.Error](err)
	switch {
	case !failed:
		return err
	case operator.LacksService(err):
		return problem.New(problem.Unsupported, "the machine's version lacks DiagnosticsService")
	case connect.IsWireError(err):
		return problem.New(operator.KindOf(err), "%s", call.Message())
	default:
		return problem.New(problem.Unavailable, "the machine does not respond: %s", call.Message())
	}
}
