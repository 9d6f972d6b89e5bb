package replica

import (
	"crypto/sha256"
	"encoding/binary"
	"net/http"
	"sync"
	"time"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// chunkWriter is an answer of cellapi.TypePieces.
type chunkWriter struct {
	w     http.ResponseWriter
	begun bool
}

// streamHandler makes an answer to who may read the workspace. An error after the first piece ends it, and is told
// to who asks for the rest.
func (s *Source) streamHandler(serve func(out *chunkWriter, row directory.Workspace, r *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		out := &chunkWriter{w: w}
		row, err := s.authorize(r)
		if err == nil {
			err = serve(out, row, r)
		}
		if err != nil && !out.begun {
			problem.Write(w, err)
		}
	}
}

// maxPacedSendTime is how long the way out of a piece counts as work, which people are then spared for longer.
// What takes more waits for the network.
const maxPacedSendTime = 2 * time.Millisecond

// sendChunk sends what next gives, if anything, once people can spare the time for it.
func (s *Source) sendChunk(out *chunkWriter, row directory.Workspace, r *http.Request, next func() ([]byte, error)) error {
	done, err := s.throttle(row, r)
	if err != nil {
		return err
	}
	done = sync.OnceFunc(done)
	defer done()
	b, err := next()
	if err != nil || len(b) == 0 {
		return err
	}
	defer time.AfterFunc(maxPacedSendTime, done).Stop()
	return out.send(b)
}

// send has a piece leave at once.
func (p *chunkWriter) send(b []byte) error {
	if !p.begun {
		p.w.Header().Set("Content-Type", cellapi.TypePieces)
		p.begun = true
	}
	sum := sha256.Sum256(b)
	header := append(binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64+len(sum)), uint64(len(b))), sum[:]...)
	for _, part := range [][]byte{header, b} {
		if _, err := p.w.Write(part); err != nil {
			return err
		}
	}
	return http.NewResponseController(p.w).Flush()
}
