package state

import (
	"fmt"
	"maps"
	"slices"

	"parley/internal/problem"
)

// Bodies of changes to what is there. What is nil stays as it is; Expected is the version, 0 = any.
type (
	// UpdateRegionBody is UpdateRegion's.
	UpdateRegionBody struct {
		ID       string   `json:"id"`
		Etcd     []string `json:"etcd"`
		Expected uint64   `json:"expected"`
	}
	// UpdateCellBody is UpdateCell's.
	UpdateCellBody struct {
		ID        string            `json:"id"`
		Capacity  *Capacity         `json:"capacity"`
		Labels    map[string]string `json:"labels"`
		Protected *bool             `json:"protected"`
		Expected  uint64            `json:"expected"`
	}
	// UpdateWorkspaceBody is UpdateWorkspace's.
	UpdateWorkspaceBody struct {
		ID           string   `json:"id"`
		Name         *string  `json:"name"`
		Residency    []string `json:"residency"`
		Pin          *string  `json:"pin"`
		AntiAffinity *string  `json:"anti_affinity"`
		Protected    *bool    `json:"protected"`
		Expected     uint64   `json:"expected"`
	}
)

func updateRegion(s *State, index uint64, _ int64, b UpdateRegionBody) (string, error) {
	r, ok := s.Regions[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "there is no region %q", b.ID)
	}
	if err := checkVersion(b.Expected, r.Version); err != nil {
		return "", err
	}
	if b.Etcd != nil {
		if err := validEtcd("etcd_endpoints", b.Etcd); err != nil {
			return "", err
		}
		r.Etcd = b.Etcd
	}
	r.Version = index
	s.Regions[b.ID] = r
	return b.ID, nil
}

func updateCell(s *State, index uint64, _ int64, b UpdateCellBody) (string, error) {
	c, ok := s.Cells[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "there is no cell %q", b.ID)
	}
	if err := checkVersion(b.Expected, c.Version); err != nil {
		return "", err
	}
	if b.Capacity != nil {
		if err := b.Capacity.check("capacity"); err != nil {
			return "", err
		}
		if limit, n := b.Capacity.Workspaces, int64(s.placed[c.ID]); limit > 0 && limit < n {
			return "", problem.Field("capacity.workspaces", "cell %s has %d workspaces: move some away first, or give it room for them", c.ID, n)
		}
		c.Capacity = *b.Capacity
	}
	if b.Labels != nil {
		if err := validLabels("labels", b.Labels); err != nil {
			return "", err
		}
		c.Labels = b.Labels
	}
	if b.Protected != nil {
		c.Protected = *b.Protected
	}
	c.Version = index
	s.Cells[b.ID] = c
	return b.ID, nil
}

func (c Capacity) check(field string) error {
	if c.Workspaces < 0 || c.Connections < 0 || !(c.PostsPerS >= 0) { // no number is no capacity, either
		return problem.Field(field, "must not be negative; 0 means no limit")
	}
	return nil
}

// labelsMax is how many labels a cell has at most.
const labelsMax = 64

func validLabels(field string, labels map[string]string) error {
	if len(labels) > labelsMax {
		return problem.Field(field, "must be at most %d", labelsMax)
	}
	for _, k := range slices.Sorted(maps.Keys(labels)) { // the same fault on every node
		if err := validText(field, k, 1); err != nil {
			return err
		}
		if err := validText(fmt.Sprintf("%s[%s]", field, k), labels[k], 0); err != nil {
			return err
		}
	}
	return nil
}

// updateWorkspace changes what an operator wrote about a workspace. Where it is has to suit it
// afterwards, too, and where it is on its way to.
func updateWorkspace(s *State, index uint64, _ int64, b UpdateWorkspaceBody) (string, error) {
	was, ok := s.Workspaces[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "there is no workspace %q", b.ID)
	}
	if err := checkVersion(b.Expected, was.Version); err != nil {
		return "", err
	}
	if was.State == WorkspaceDeleting {
		return "", problem.New(problem.Conflict, "workspace %s is being deleted", was.Slug)
	}
	w := was
	if b.Residency != nil {
		w.Residency = b.Residency
	}
	for to, from := range map[*string]*string{&w.Name: b.Name, &w.Pin: b.Pin, &w.AntiAffinity: b.AntiAffinity} {
		if from != nil {
			*to = *from
		}
	}
	if b.Protected != nil {
		w.Protected = *b.Protected
	}
	if err := s.validateWorkspace(w); err != nil {
		return "", err
	}
	cells := []string{w.Cell}
	m, moving := s.MoveOf(w.ID)
	if moving = moving && m.Undecided(); moving {
		cells = append(cells, m.To)
	}
	for _, cell := range cells {
		if err := s.checkConstraints(was, w, cell); err != nil {
			return "", err
		}
	}
	for _, cell := range cells {
		s.releaseSlot(cell, was.AntiAffinity)
		s.reserveSlot(cell, w.AntiAffinity)
	}
	w.Version = index
	if w.Renamed = w.Renamed || w.Name != was.Name; w.Renamed {
		s.creating[w.ID] = w.Cell
	}
	s.Workspaces[w.ID] = w
	return w.ID, nil
}

// checkConstraints looks whether a workspace may stay in a cell after a change.
func (s *State) checkConstraints(old, w Workspace, cell string) error {
	region := s.Cells[cell].Region
	switch {
	case w.Pin != "" && w.Pin != old.Pin && w.Pin != cell:
		if _, ok := s.Cells[w.Pin]; !ok {
			return problem.Field("pin", "there is no cell %.80q", w.Pin)
		}
		return problem.New(problem.Conflict, "workspace %s is in cell %s: move it first, then pin it: parley workspace move %s --to %s", w.Slug, cell, w.Slug, w.Pin)
	case !slices.Equal(w.Residency, old.Residency) && len(w.Residency) > 0 && !slices.Contains(w.Residency, region):
		return problem.New(problem.Conflict, "workspace %s lies in region %s, where it may not be then: move it first: parley workspace move %s --to-region %s",
			w.Slug, region, w.Slug, w.Residency[0])
	case w.AntiAffinity != "" && w.AntiAffinity != old.AntiAffinity && slices.Contains(s.groups[cell], w.AntiAffinity):
		return problem.New(problem.Conflict, "cell %s has another workspace of group %q: move one of them first", cell, w.AntiAffinity)
	}
	return nil
}
