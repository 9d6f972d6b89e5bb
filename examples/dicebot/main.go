// Command dicebot is an example of Parley's Go client. It answers the message "roll" with a number
// from 1 to 6, in every channel of its user.
//
//	PARLEY_URL=https://chat.example.com PARLEY_TOKEN=... go run .
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"parley/client"
)

func main() {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := run(log); err != nil {
		log.Error("the bot stopped", "err", err)
		os.Exit(1)
	}
}

func run(log *slog.Logger) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.New(client.Config{URL: os.Getenv("PARLEY_URL"), Token: os.Getenv("PARLEY_TOKEN")})
	if err != nil {
		return fmt.Errorf("PARLEY_URL: %w", err)
	}
	defer c.Close()

	// The stream reconnects by itself and delivers each event once, in order.
	stream, err := client.NewStream([]*client.Client{c}, nil, log)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- stream.Run(ctx) }()
	for event := range stream.Events() {
		switch event.Type {
		case client.TypeHello:
			log.Info("connected")
		case client.TypeMessage:
			if err := answer(ctx, c, event); err != nil {
				log.Warn("cannot answer", "kind", client.KindOf(err), "err", err)
			}
		}
	}
	return <-done
}

func answer(ctx context.Context, c *client.Client, event client.Event) error {
	var e client.MessageEvent
	if err := json.Unmarshal(event.Raw, &e); err != nil {
		return err
	}
	m := e.Message
	if !strings.EqualFold(strings.TrimSpace(m.Text), "roll") || m.BroadcastOf != nil {
		return nil
	}
	_, err := c.Post(ctx, m.ChannelID, client.PostRequest{
		Text:        fmt.Sprintf("<@%s> rolled a %d", m.UserID, 1+rand.N(6)),
		ThreadRoot:  m.ThreadRoot,
		ClientMsgID: "roll-" + string(m.MessageID), // a second copy of the bot does not answer twice
	})
	return err
}
