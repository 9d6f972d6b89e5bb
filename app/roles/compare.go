package roles

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"parley/cell/agree"
	"parley/internal/refill"
)

// checkpointTimeout is twice the time that an idle cell needs to write all checkpoints.
const checkpointTimeout = 20 * time.Second

// CompareStores checks a cell's stores for consistency. With embedded stores the cell must be
// stopped, because only one process can open them. External stores should not receive writes during
// the check.
func CompareStores(ctx context.Context, c Cell, log *slog.Logger, progress func(agree.Counts)) (_ agree.Report, err error) {
	if err := c.Validate(); err != nil {
		return agree.Report{}, err
	}
	if !c.sharedStores() {
		unlock, err := lock(c.Dir, c.dirOwner())
		if err != nil {
			return agree.Report{}, err
		}
		defer unlock()
	}
	s, err := c.openStores(ctx, log, newMetricSet(), nil)
	if err != nil {
		return agree.Report{}, err
	}
	defer func() { err = errors.Join(err, s.closeAll()) }()
	if err := s.optional.awaitAll(ctx, max(c.Stores.StartTimeout, engineCheckTimeout)); err != nil {
		return agree.Report{}, err
	}
	f, err := s.purgeStores()
	if err != nil {
		return agree.Report{}, err
	}
	lost, err := refill.LastEventLoss(ctx, s.directory)
	if err != nil {
		return agree.Report{}, err
	}
	return agree.Compare(ctx, agree.Stores{
		Directory: s.directory, Log: s.messages, History: s.history, Events: s.events, Marks: s.marks, Index: s.index, Patience: checkpointTimeout, EventsLost: lost,
		Keepers: []agree.Keeper{
			{Name: agree.InLog, Each: f.Forgetting[0].EachChannel},
			{Name: agree.InHistory, Each: f.Forgetting[1].EachChannel},
			{Name: agree.InReadState, Each: f.Reading.EachReading},
			{Name: agree.InIndex, Each: f.Index.EachIndexed},
		},
	}, progress)
}
