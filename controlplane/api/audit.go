package api

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
)

// ListAudit implements ControlService.
func (a *Server) ListAudit(ctx context.Context, r *controlv1.ListAuditRequest) (*controlv1.ListAuditResponse, error) {
	before, size, err := parseBackwardPage(r.GetPage())
	if err == nil {
		err = a.readBarrier(ctx)
	}
	if err != nil {
		return nil, err
	}
	out := &controlv1.ListAuditResponse{}
	a.n.FSM.Read(func(s *state.State) {
		matches := auditFilter(s, r)
		for _, e := range slices.Backward(s.Audits) {
			if e.At < r.GetFromUs() { // do not stop early: timestamps can go backward after a leader change
				continue
			}
			if e.Index >= before || !matches(e) {
				continue
			}
			if len(out.GetEntries()) == size {
				out.NextPageToken = strconv.FormatUint(out.GetEntries()[size-1].GetIndex(), 10)
				return
			}
			out.Entries = append(out.Entries, &controlv1.AuditEntry{
				Id: e.ID, AtUs: e.At, Actor: e.Actor, From: e.From, Action: e.Action, Object: e.Object, Index: e.Index,
				WorkspaceSlug: slugIn(s, e.Object),
			})
		}
	})
	return out, nil
}

// slugIn returns the slug of the first workspace whose ID is in an audit record's object.
func slugIn(s *state.State, object string) string {
	for word := range strings.FieldsFuncSeq(object, func(r rune) bool { return strings.ContainsRune(" /:,", r) }) {
		if w, err := s.Workspace(word); err == nil && w.ID == word {
			return w.Slug
		}
	}
	return ""
}

// auditFilter returns a predicate for the requested records. It resolves a workspace slug to the ID
// that the records contain.
func auditFilter(s *state.State, q *controlv1.ListAuditRequest) func(state.Audit) bool {
	object := q.GetObject()
	if w, err := s.Workspace(object); err == nil {
		object = w.ID
	}
	return func(e state.Audit) bool {
		return (q.GetActor() == "" || e.Actor == q.GetActor()) &&
			strings.HasPrefix(e.Action, q.GetAction()) && strings.Contains(e.Object, object) &&
			(q.GetId() == "" || e.ID == q.GetId()) && (q.GetUntilUs() == 0 || e.At < q.GetUntilUs())
	}
}
