package slackapi

import (
	"context"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
)

type socketMode struct{}

func newSocketMode(*Adapter, prometheus.Registerer) *socketMode { return &socketMode{} }

func (*socketMode) route(*http.ServeMux) {}

func (*socketMode) methods() map[string]method { return nil }

// Drain asks the bots to reconnect to other edges.
func (*Adapter) Drain(context.Context) {}

// Close closes all sockets.
func (*Adapter) Close() {}
