package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"parley/bench/cluster"
	"parley/internal/problem"
)

// UploadMemory measures how much the resident memory of the edge and the cell grows during an upload.
type UploadMemory struct{ Bytes int64 }

// UploadMemorySize returns the parameters used for the published results.
func UploadMemorySize() UploadMemory { return UploadMemory{Bytes: 1000 * megabyte} }

const rssSampleInterval = 10 * time.Millisecond

// Run measures the first upload of a new process. The baseline is a file of a tenth of the size,
// which shows whether memory grows with the file.
func (u UploadMemory) Run(ctx context.Context, e *Env) ([]Row, error) {
	if u.Bytes < 10 {
		return nil, problem.Field("bytes", "must be at least 10")
	}
	sizes := []int64{u.Bytes}
	if e.Floor {
		sizes = append(sizes, u.Bytes/10)
	}
	var growth [2][]float64
	r := Row{Workload: fmt.Sprintf("upload of %d MB", u.Bytes/megabyte), Measure: "extra memory, MB", Targets: atMost(64)}
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		for i, size := range sizes {
			before, peak, err := uploadRSS(ctx, e, size)
			if err != nil {
				return nil, err
			}
			growth[i] = append(growth[i], float64(peak-before)/megabyte)
			if i == 0 {
				r.Notes = append(r.Notes, fmt.Sprintf("run %d: %d MB before the upload, at most %d MB during it", run+1, before/megabyte, peak/megabyte))
			}
		}
	}
	r.set(growth[0], growth[1])
	r.Notes = append(r.Notes, fmt.Sprintf("The result is the peak RSS, sampled every %s, minus the RSS before the upload. Each upload has a new process that "+
		"contains the edge and the cell. The baseline is an upload of %d MB; the target applies to Parley's value.", rssSampleInterval, u.Bytes/10/megabyte))
	return []Row{r}, nil
}

// uploadRSS starts a cluster, uploads a file, and returns the RSS before and its peak meanwhile.
func uploadRSS(ctx context.Context, e *Env, size int64) (before, peak int64, err error) {
	dir, remove, err := e.tempDir("upload")
	if err != nil {
		return 0, 0, err
	}
	defer remove()
	c, err := cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data")})
	if err != nil {
		return 0, 0, err
	}
	defer c.Stop()
	edge, release, err := edgeRoute(ctx, c, newPayload(size))
	if err != nil {
		return 0, 0, err
	}
	defer release()
	if before, err = c.RSS(); err != nil {
		return 0, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, backgroundTimeout)
	defer cancel()
	finish := samplePeakRSS(c, rssSampleInterval)
	err = edge[0](ctx)
	return before, max(before, finish()), err
}
