package directory

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"strings"

	"github.com/pressly/goose/v3"

	"parley/cell/store/storeowner"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Identity tells which cell and cluster a directory belongs to, and how that cell names its other stores.
type Identity struct {
	Owner   topology.CellID // empty if none is recorded
	StoreID int64           // 0 if none is assigned
	Used    bool            // a cell has served from the directory
	// LegacyNames is true if an earlier release used the directory first. The cell's keyspace and prefixes then default to the
	// names of that release.
	LegacyNames bool

	Cluster         string // empty if none is recorded
	PreviousCluster string // the cluster from which Cluster took the directory over
	Released        bool   // the cell was deleted, and has no workspaces

	keyID int64 // of the key that encrypts the secrets; 0 if there is none
}

// The owner is in two rows of the counters table, which earlier releases ignore. The first has a fixed name, so only one
// cell can insert it. The name of the second is ownerPrefix followed by the cell's.
const (
	counterLegacyNames = "legacy_names"
	ownerPrefix        = "owner/"
)

// identityQuery reads everything from one snapshot, and works with every schema version. The data of release 0.1.0 has no
// store ID.
const identityQuery = `SELECT name, value FROM counters
	WHERE name IN ('` + counterStoreID + `', '` + counterLegacyNames + `', '` + counterReleased + `', '` + counterSecretKey + `')
	OR name LIKE '` + ownerPrefix + `%' OR name LIKE '` + clusterPrefix + `%'
	UNION ALL SELECT 'workspace', 1 WHERE EXISTS (SELECT 1 FROM workspaces)`

func readIdentity(ctx context.Context, db querier) (id Identity, err error) {
	rows, err := queryRows(ctx, db, scanCounter, identityQuery)
	for _, r := range rows {
		switch owner, isOwner := strings.CutPrefix(r.name, ownerPrefix); {
		case isOwner:
			id.Owner = topology.CellID(owner)
		case strings.HasPrefix(r.name, clusterPrefix):
			record := storeowner.ParseRecord("", r.name[len(clusterPrefix):])
			id.Cluster, id.PreviousCluster = record.Cluster, record.Previous
		case r.name == counterReleased:
			id.Released = true
		case r.name == counterSecretKey:
			id.keyID = r.value
		case r.name == counterLegacyNames:
			id.LegacyNames = r.value != 0
		case r.name == counterStoreID:
			id.StoreID, id.Used = r.value, true
		default:
			id.Used = true
		}
	}
	if id.Owner == "" {
		id.LegacyNames = id.Used
	}
	if id.Released { // the deletion may have failed after the release
		var occupied bool
		occupied, err = hasWorkspaces(ctx, db)
		id.Released = !occupied
	}
	return id, err
}

// PostgresIdentity returns the identity of the directory in a Postgres database, which is zero if there are no tables yet. It
// changes nothing.
func PostgresIdentity(ctx context.Context, cfg Config) (id Identity, err error) {
	err = cfg.withConnection(ctx, func(ctx context.Context, cfg Config, db *sql.DB) error {
		if err := db.PingContext(ctx); err != nil {
			return cfg.connectError(err)
		}
		if id, err = readIdentity(ctx, db); err != nil && sqlState(err) != stateUndefinedTable {
			return problem.Wrap(err, problem.Unavailable, "postgres %s: cannot read the directory's owner: %s", cfg.describe(), messageOf(err))
		}
		return nil
	})
	return id, err
}

// SQLiteIdentity returns the identity of the directory in a SQLite file, which is zero if the file does not exist. Another
// process may have the file open.
func SQLiteIdentity(ctx context.Context, file string) (id Identity, err error) {
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return id, nil
	}
	db, err := sql.Open("sqlite", "file:"+uriPathEscaper.Replace(file)+"?_pragma=busy_timeout(5000)&_pragma=query_only(1)")
	if err != nil {
		return id, problem.Wrap(err, problem.Internal, "failed to open directory database %s", file)
	}
	version, err := sqliteVersion(ctx, db, goose.DefaultTablename)
	if version > 0 {
		id, err = readIdentity(ctx, db)
	}
	if err = errors.Join(err, db.Close()); err != nil {
		return id, problem.Wrap(err, problem.Internal, "failed to read directory database %s", file)
	}
	return id, nil
}

// RecordOwner records cell as the owner unless the directory has one, and returns the resulting identity. A new cell must
// call it before InitStoreID, or its directory would look like that of an earlier release.
func RecordOwner(ctx context.Context, d *Directory, cell topology.CellID) (id Identity, err error) {
	err = d.tx(ctx, func(tx *txn) (err error) {
		tx.countersOnly = true
		if id, err = readIdentity(ctx, tx); err != nil || id.Owner != "" {
			return err
		}
		var legacy int64
		if id.LegacyNames {
			legacy = 1
		}
		inserted, err := queryRows(ctx, tx, ScanValue[int64],
			`INSERT INTO counters (name, value) VALUES ($1, $2) ON CONFLICT (name) DO NOTHING RETURNING value`, counterLegacyNames, legacy)
		if len(inserted) > 0 && err == nil {
			_, err = tx.ExecContext(ctx, `INSERT INTO counters (name, value) VALUES ($1, 1)`, ownerPrefix+string(cell))
		}
		if err == nil {
			id, err = readIdentity(ctx, tx)
		}
		return err
	})
	return id, err
}
