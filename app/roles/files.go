package roles

import (
	"context"
	"path"
	"path/filepath"
	"time"

	"parley/cell/directory"
	"parley/cell/driver/s3"
	"parley/cell/feature/files"
	"parley/cell/feature/worker"
	"parley/cell/store/blob"
	"parley/internal/admission/throttle"
	"parley/internal/server/lifecycle"
	"parley/internal/wire/cellapi"
)

// Files configures the storage of uploaded files.
type Files struct {
	Dir          string    `yaml:"dir" doc:"directory that stores files; defaults to files in the data directory. A cell that has all five external databases has no default: it needs files.s3, or a directory that all of its processes share"`
	S3           s3.Config `yaml:"s3" doc:"S3 bucket that stores files instead of a directory"`
	FileBytesMax int64     `yaml:"file_bytes_max" doc:"size limit of one file in bytes, up to 1 TiB; 0 selects 1 GiB"`
	QuotaBytes   int64     `yaml:"quota_bytes" doc:"limit on the total size of each workspace's files in bytes; 0 means unlimited. A workspace's admins can set a lower one"`
	ReserveBytes int64     `yaml:"reserve_bytes" doc:"free disk space in bytes below which the directory refuses uploads. Keep it above 256 MiB, where embedded stores refuse messages"`
}

const (
	filesSubdir         = "files"
	defaultReserveBytes = 512 << 20
	fileBytesLimit      = 1 << 40
)

func defaultFiles() Files {
	return Files{FileBytesMax: files.DefaultFileBytesMax, ReserveBytes: defaultReserveBytes}
}

func (f Files) usesS3() bool { return f.S3.Bucket != "" || f.S3.Endpoint != "" }

func (c Cell) validateFiles(v *validator) {
	f := c.Files
	v.check(f.FileBytesMax >= 0 && f.FileBytesMax <= fileBytesLimit, "files.file_bytes_max", "must be between 1 and %d, or 0 for the default", fileBytesLimit)
	v.check(f.QuotaBytes >= 0, "files.quota_bytes", "must not be negative")
	v.check(f.ReserveBytes >= 0, "files.reserve_bytes", "must not be negative")
	if f.usesS3() {
		v.check(f.Dir == "", "files.dir", "cannot be combined with files.s3")
		v.addSection("files.s3", f.S3.Validate())
	}
}

// filesDir returns the directory that stores files, or "" if there is none. Other processes could not
// read files in this process's data directory.
func (c Cell) filesDir() string {
	if c.Files.Dir == "" && !c.Files.usesS3() && !c.sharedStores() {
		return filepath.Join(c.Dir, filesSubdir)
	}
	return c.Files.Dir
}

// checkFiles verifies the file store. It writes and deletes one small object in S3.
func (c Cell) checkFiles(ctx context.Context) error {
	if c.Files.Dir != "" {
		return checkDir("files.dir", c.Files.Dir, c.dirOwner())
	}
	if !c.Files.usesS3() {
		return nil
	}
	store, err := s3.New(c.Files.S3)
	if err != nil {
		return withSection("files.s3", err)
	}
	defer store.Close()
	ctx, cancel := context.WithTimeout(ctx, engineCheckTimeout)
	defer cancel()
	return withSection("files.s3", store.Check(ctx))
}

// openBlobs opens the file store, or returns nil if the cell has none. It does not contact S3, because
// chat must start without it.
func (w *cell) openBlobs() (blob.Store, error) { //nolint:ireturn // the configuration selects the driver
	switch dir := w.filesDir(); {
	case w.Files.usesS3():
		cfg := w.Files.S3
		cfg.Log = w.log
		store, err := s3.New(cfg)
		if err != nil {
			return nil, withSection("files.s3", err)
		}
		w.closers = append(w.closers, func() error { store.Close(); return nil })
		return w.ownFiles(store, store, "files.s3", "s3://"+path.Join(cfg.Bucket, cfg.Prefix)), nil
	case dir != "":
		store, err := blob.OpenDir(dir, w.Files.ReserveBytes)
		if err != nil || w.Files.Dir == "" { // the default directory belongs to the data directory, whichever cluster that joins
			return store, withSection("files.dir", err)
		}
		return w.ownFiles(store, nil, "files.dir", dir), nil
	default:
		w.log.Warn("uploads are disabled because the cell has no file storage; set files.s3, or files.dir to a directory that all of its processes share")
		return nil, nil
	}
}

// ownFiles lets the cell write to the file store only while its cluster owns it. bucket is nil for a directory.
func (w *cell) ownFiles(store blob.Store, bucket *s3.Store, key, location string) *blob.Owned {
	history := &blobHistory{cell: w, kind: cellapi.StoreFiles, key: key, location: location}
	history.lacksData = func(ctx context.Context, open []directory.Workspace) (bool, error) {
		return files.LacksFiles(ctx, store, w.cached, open)
	}
	owned := blob.NewOwned(store, w.ownership(history, func(ctx context.Context, open []directory.Workspace) (bool, error) {
		return files.HasForeignData(ctx, store, w.cached, open)
	}))
	w.watchOwner(ownedBlobs{owned, cellapi.StoreFiles, location}, bucket)
	return owned
}

// wireFiles sets up the file service. Only a process with gateways stores and cleans up files.
func (w *cell) wireFiles(context.Context) (err error) {
	deps := files.Deps{
		Directory: w.cached, Channels: w.servers, Changes: worker.FromLog(w.messages), Limiter: throttle.New(w.pacer.Idle),
		Jobs: w.jobs, Now: time.Now, Log: w.log, Metrics: w.metrics.newRegistry("files"),
	}
	if len(w.Gateways) > 0 {
		if deps.Blobs, err = w.openBlobs(); err != nil {
			return err
		}
		if w.Hooks.WrapBlobs != nil {
			deps.Blobs = w.Hooks.WrapBlobs(deps.Blobs)
		}
	}
	w.files = files.New(files.Config{FileBytesMax: w.Files.FileBytesMax, QuotaBytes: w.Files.QuotaBytes, Name: w.leaseHolder()}, deps)
	w.add(lifecycle.Part{Name: "files", Run: w.files.Run})
	if w.Files.usesS3() && len(w.Gateways) > 0 {
		w.add(lifecycle.Part{Name: "file store check", Run: func(ctx context.Context, ready func()) error {
			ready()
			if err := w.checkFiles(ctx); err != nil && ctx.Err() == nil {
				w.log.Warn("the file store failed its check; uploads, downloads or deletions may fail", "err", err)
			}
			<-ctx.Done()
			return nil
		}})
	}
	return nil
}
