package checkpoint

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"parley/internal/problem"
)

// Header is the HTTP header that carries a Claim between cells.
const Header = "Parley-Checkpoint"

// maxSent limits the checkpoints in a Claim. It exceeds the requests that can be in flight.
const maxSent = 512

// Claim tells a witness which checkpoints a run has.
type Claim struct {
	Store   string
	Run     int32
	Session uint32 // from the Report that the run verified last; 0 if there is none
	// Sent lists, in ascending order, the latest checkpoint that the witness is known to have admitted,
	// and all that were sent to it since. It is empty until the run has written one.
	Sent []int64
}

// follows reports whether the run that has sent these checkpoints knows checkpoint seq.
func follows(sent []int64, seq int64) bool { return seq < sent[0] || slices.Contains(sent, seq) }

// String encodes c for Header: the store, a space, and the numbers as uvarints in base64. Each
// checkpoint is the difference from the previous one.
func (c Claim) String() string {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(c.Run)), uint64(c.Session)) //nolint:gosec // runs are positive
	previous := int64(0)
	for _, seq := range c.Sent {
		b, previous = binary.AppendUvarint(b, uint64(seq-previous)), seq //nolint:gosec // they ascend
	}
	return c.Store + " " + base64.RawStdEncoding.EncodeToString(b)
}

// ParseClaim decodes the result of Claim.String.
func ParseClaim(text string) (Claim, error) {
	const maxStoreBytes = 64
	store, encoded, _ := strings.Cut(text, " ")
	b, err := base64.RawStdEncoding.DecodeString(encoded)
	var numbers []int64
	for len(b) > 0 && len(numbers) < 2+maxSent {
		v, n := binary.Uvarint(b)
		if n <= 0 || v > math.MaxInt64/maxSent {
			break
		}
		numbers, b = append(numbers, int64(v)), b[n:]
	}
	if err != nil || len(b) > 0 || len(store) > maxStoreBytes || len(numbers) < 2 ||
		numbers[0] < keysPerRun || numbers[0]%keysPerRun != 0 || numbers[0] > math.MaxInt32 || numbers[1] > math.MaxUint32 {
		return Claim{}, problem.New(problem.Invalid, "the %s header is malformed", Header)
	}
	c := Claim{Store: store, Run: int32(numbers[0]), Session: uint32(numbers[1]), Sent: numbers[2:]} //nolint:gosec // checked above
	for i := 1; i < len(c.Sent); i++ {
		c.Sent[i] += c.Sent[i-1]
	}
	return c, nil
}

// witnessState is what a run remembers about one witness.
type witnessState struct {
	sent     []int64            // see Claim; never empty
	sessions map[string]session // by the address of the witness's process
}

type session struct {
	id    uint32
	valid bool
}

func (s *witnessState) confirm(seq int64) {
	if i := slices.Index(s.sent, seq); i > 0 {
		s.sent = slices.Delete(s.sent, 0, i)
	}
}

// witness returns the state of a witness. The caller must hold mu.
func (w *Writer) witness(name string) *witnessState {
	s := w.witnesses[name]
	if s == nil {
		s = &witnessState{sent: []int64{w.first}, sessions: map[string]session{}}
		w.witnesses[name] = s
	}
	return s
}

// Claim returns the run's claim for the process of a witness at addr, and remembers that the latest
// checkpoint is being sent there.
func (w *Writer) Claim(witness, addr string) Claim {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.witness(witness)
	c := Claim{Store: w.cfg.StoreID, Run: w.run, Session: s.sessions[addr].id}
	if w.latest == 0 {
		return c
	}
	if s.sent[len(s.sent)-1] < w.latest {
		s.sent = append(s.sent, w.latest)
	}
	s.sent = slices.Delete(s.sent, 0, max(0, len(s.sent)-maxSent))
	c.Sent = slices.Clone(s.sent)
	return c
}

// Admitted records that a witness has admitted a claim.
func (w *Writer) Admitted(witness string, c Claim) {
	if len(c.Sent) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.witness(witness).confirm(c.Sent[len(c.Sent)-1])
}

// Session returns a claim without checkpoints, with which the run asks for a Report. valid is false if
// it must do so before its next claim.
func (w *Writer) Session(witness, addr string) (query Claim, valid bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.witness(witness).sessions[addr]
	return Claim{Store: w.cfg.StoreID, Run: w.run, Session: s.id}, s.valid
}

// SetSession records the session of a verified Report, or that it may have ended.
func (w *Writer) SetSession(witness, addr string, id uint32, valid bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.witness(witness).sessions[addr] = session{id, valid}
}
