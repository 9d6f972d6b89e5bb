package webpush_test

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"strings"
	"testing"
	"time"

	"parley/cell/notify/push"
	"parley/cell/notify/push/pushtest"
	"parley/cell/notify/webpush"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

type fixture struct {
	service *pushtest.Service
	sender  *webpush.Sender
	key     *webpush.Key
	sub     webpush.Subscription
}

func newFixture(tb testing.TB) fixture {
	tb.Helper()
	f := fixture{service: pushtest.Start()}
	tb.Cleanup(f.service.Close)
	client := push.NewClient(push.ClientOptions{Policy: push.Policy{AllowPrivate: true}})
	tb.Cleanup(client.Close)
	var err error
	if f.sender, err = webpush.New(client, ""); err != nil {
		tb.Fatal(err)
	}
	if f.key, err = webpush.GenerateKey(); err != nil {
		tb.Fatal(err)
	}
	r := f.service.Subscribe("laptop", f.key.PublicKey()).Request()
	f.sub = webpush.Subscription{Endpoint: r.Endpoint, P256DH: r.Keys.P256DH, Auth: r.Keys.Auth}
	return f
}

func message(id string) push.Message {
	return push.Message{Payload: chat.PushPayload{ID: id, Title: "Ann in #général", Body: "<b>你好</b> @bob", Path: "/c/1"}}
}

func TestSend(t *testing.T) {
	f := newFixture(t)
	urgent := message("other")
	urgent.Urgent, urgent.TTL = true, time.Minute
	sent := []push.Message{message("one"), message("one"), urgent}
	for i, m := range sent {
		if err := f.sender.Send(t.Context(), f.key, f.sub, m); err != nil {
			t.Fatal(err, f.service.Invalid())
		}
		if got, err := f.service.Received()[i].Payload(); err != nil || got != m.Payload {
			t.Errorf("got %+v, error %v", got, err)
		}
	}
	got := f.service.Received()
	first, repeat, other := got[0].Header, got[1].Header, got[2].Header
	if first.Get("Topic") != repeat.Get("Topic") || first.Get("Topic") == other.Get("Topic") {
		t.Error("the topic does not follow the notification's ID")
	}
	if first.Get("TTL") != "86400" || first.Get("Urgency") != "normal" || other.Get("TTL") != "60" || other.Get("Urgency") != "high" {
		t.Errorf("headers %v and %v", first, other)
	}
	if bytes.Equal(got[0].Body[:16], got[1].Body[:16]) || bytes.Equal(got[0].Body[21:86], got[1].Body[21:86]) {
		t.Error("two messages share a salt or an ephemeral key")
	}
}

func TestSend_ClassifiesResponses(t *testing.T) {
	f := newFixture(t)
	for status, want := range map[int]push.Class{
		404: push.Gone, 410: push.Gone, 429: push.Retry, 500: push.Retry, 503: push.Retry, 400: push.Permanent, 403: push.Permanent, 413: push.Permanent,
	} {
		f.service.Respond(func(pushtest.Push) int { return status })
		if e := push.Classify(f.sender.Send(t.Context(), f.key, f.sub, message("one"))); e == nil || e.Class != want {
			t.Errorf("%s: got %+v", http.StatusText(status), e)
		}
	}
	f.service.Respond(nil)
	otherKey, _ := webpush.GenerateKey()
	if err := f.sender.Send(t.Context(), otherKey, f.sub, message("one")); err == nil || len(f.service.Invalid()) != 1 {
		t.Errorf("a push signed with another key: got %v", err)
	}
}

// TestCheck only validates; it sends nothing.
func TestCheck(t *testing.T) {
	good := newFixture(t).sub
	good.Endpoint = "https://push.example.net/x"
	sender, err := webpush.New(push.NewClient(push.ClientOptions{}), "https://chat.example.com")
	if err != nil {
		t.Fatal(err)
	}
	point, _ := base64.RawURLEncoding.DecodeString(good.P256DH)
	if err := sender.Check(webpush.Subscription{Endpoint: good.Endpoint, P256DH: base64.StdEncoding.EncodeToString(point), Auth: good.Auth + "=="}); err != nil {
		t.Errorf("standard base64 with padding: %v", err)
	}
	point[64] ^= 1
	for _, c := range []struct{ endpoint, p256dh, auth, want string }{
		{"http://push.example.net/x", good.P256DH, good.Auth, "https URL"},
		{"push.example.net", good.P256DH, good.Auth, "https URL"},
		{"https://u:p@push.example.net/", good.P256DH, good.Auth, "password"},
		{"https://10.0.0.1/", good.P256DH, good.Auth, "private"},
		{"https://[::1]:8443/", good.P256DH, good.Auth, "private"},
		{"https://LocalHost./", good.P256DH, good.Auth, "private"},
		{good.Endpoint + strings.Repeat("x", 2048), good.P256DH, good.Auth, "longer"},
		{good.Endpoint, base64.RawURLEncoding.EncodeToString(point), good.Auth, "p256dh"},
		{good.Endpoint, "", good.Auth, "p256dh"},
		{good.Endpoint, good.P256DH, "c2hvcnQ", "auth"},
	} {
		err := sender.Check(webpush.Subscription{Endpoint: c.endpoint, P256DH: c.p256dh, Auth: c.auth})
		if !problem.Is(err, problem.Invalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.40s: got %v, want %q", c.endpoint, err, c.want)
		}
	}
}

// BenchmarkSend includes the mock service's share of the CPU time.
func BenchmarkSend(b *testing.B) {
	f := newFixture(b)
	b.ReportAllocs()
	for b.Loop() {
		if err := f.sender.Send(b.Context(), f.key, f.sub, message("one")); err != nil {
			b.Fatal(err)
		}
	}
}
