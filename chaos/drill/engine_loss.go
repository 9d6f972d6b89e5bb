package drill

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"parley/chaos/history"
	"parley/chaos/report"
	"parley/client"
	"parley/internal/wire/chat"
)

// optionalEngines returns the engines without which a cell serves chat. Kafka comes before Redis, because a cell rebuilds
// Redis from it.
func optionalEngines() []string { return []string{"kafka", "redis", "elasticsearch"} }

// wipeEnginesInTurn deletes the data of each optional engine, as soon as the cell reports that it has refilled the previous
// one. A user who is idle meanwhile must keep a read position and find an earlier message.
func wipeEnginesInTurn(ctx context.Context, w *cluster) error {
	c, err := w.idleUser(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	m, err := postInNewChannel(ctx, c)
	if err == nil {
		_, err = c.MarkRead(ctx, m.ChannelID, m.MessageID)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(waitUntilFound(ctx, c, m), w.waitForCompleteStores(ctx)); err != nil {
		return err
	}
	for _, engine := range optionalEngines() {
		if err := w.wipeEngine(ctx, engine); err != nil {
			return err
		}
	}
	return errors.Join(waitUntilFound(ctx, c, m), checkReadUpTo(ctx, c, m))
}

// wipeEngine replaces an engine with an empty one, and waits until the cell has refilled it.
func (w *cluster) wipeEngine(ctx context.Context, engine string) error {
	if err := w.controlEngine(ctx, "kill", engine); err != nil {
		return err
	}
	noticed := eventually(ctx, "wait for the cell to notice the loss of "+engine, func() error {
		if w.checkStoresComplete(ctx) == nil {
			return errors.New("it reports all stores as complete")
		}
		return nil
	})
	if err := errors.Join(noticed, w.controlEngine(ctx, "wipe", engine), w.controlEngine(ctx, "start", engine)); err != nil {
		return err
	}
	started := time.Now()
	if err := w.waitForCompleteStores(ctx); err != nil {
		return err
	}
	w.reportNote("%s was complete %s after its start", engine, report.Duration(time.Since(started)))
	return nil
}

// restartWithoutEngines restarts the cell while all optional engines are down. A message that is posted before they return
// must become searchable.
func restartWithoutEngines(ctx context.Context, w *cluster) error {
	c, err := w.idleUser(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	control := func(action string) (errs error) {
		for _, engine := range optionalEngines() {
			errs = errors.Join(errs, w.controlEngine(ctx, action, engine))
		}
		return errs
	}
	var m chat.Message
	if err = errors.Join(control("kill"), w.killAndRestart(ctx, 0, w.targetCell().names()...)); err == nil {
		err = eventually(ctx, "post without the optional engines", func() (err error) { m, err = postInNewChannel(ctx, c); return err })
	}
	if err := errors.Join(err, control("start")); err != nil {
		return err
	}
	return errors.Join(waitUntilFound(ctx, c, m), w.waitForCompleteStores(ctx))
}

// idleUser returns the client of a new user in the swarm's workspace who is not part of the swarm.
func (w *cluster) idleUser(ctx context.Context) (*client.Client, error) {
	in, err := w.seed(ctx, swarmWorkspace, fmt.Sprint("idle-", time.Now().Unix()), 1, 1, 1)
	if err != nil {
		return nil, err
	}
	p := in.People(history.RoleSwarm, w.edgesForUser)[0]
	return client.New(client.Config{URL: p.Edges[0], Token: p.Token})
}

// postInNewChannel posts a unique word.
func postInNewChannel(ctx context.Context, c *client.Client) (chat.Message, error) {
	word := fmt.Sprint("unique", time.Now().UnixMicro())
	ch, err := c.CreateChannel(ctx, chat.CreateChannelRequest{Name: word})
	if err != nil {
		return chat.Message{}, err
	}
	posted, err := c.Post(ctx, ch.ID, chat.PostRequest{Text: word})
	return chat.Message{ChannelID: ch.ID, MessageID: posted.MessageID, Text: word}, err
}

func waitUntilFound(ctx context.Context, c *client.Client, m chat.Message) error {
	return eventually(ctx, "search the index for "+m.Text, func() error {
		page, err := c.Search(ctx, client.SearchQuery{Text: m.Text})
		if err == nil && (page.Degraded || len(page.Messages) != 1) {
			return fmt.Errorf("got %d results (degraded: %t)", len(page.Messages), page.Degraded)
		}
		return err
	})
}

func checkReadUpTo(ctx context.Context, c *client.Client, m chat.Message) error {
	unread, err := c.Unread(ctx)
	if err != nil {
		return err
	}
	for _, u := range unread.Channels {
		if u.ChannelID == m.ChannelID && u.LastReadMessageID != nil && *u.LastReadMessageID == m.MessageID {
			return nil
		}
	}
	return fmt.Errorf("the idle user's read position in channel %s is lost", m.ChannelID)
}

func (w *cluster) waitForCompleteStores(ctx context.Context) error {
	return eventually(ctx, "wait for the cell to refill its stores", func() error { return w.checkStoresComplete(ctx) })
}

func (w *cluster) checkStoresComplete(ctx context.Context) error {
	for _, name := range w.targetCell().names() {
		page, err := w.call(ctx, http.MethodGet, name, "/metrics", nil)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(page)) {
			if strings.HasPrefix(line, "parley_store_complete{") && !strings.HasSuffix(line, " 1\n") {
				return fmt.Errorf("%s reports %s", name, strings.TrimSpace(line))
			}
		}
	}
	return nil
}
