package token

import (
	"sync"
	"time"

	"parley/internal/problem"
)

const (
	// TicketLife is how long a ticket may be used, once.
	TicketLife = 30 * time.Second
	// ticketsMax bounds the tickets that wait for their use: 3,000 a second.
	ticketsMax = 100_000
)

// Tickets are one-time words that stand for tokens, so that a long-lived one need not stand in a
// URL, where proxies log it. The zero value has none.
type Tickets struct {
	mu      sync.Mutex
	pending map[string]ticket
}

type ticket struct {
	claims  Claims
	expires time.Time
}

// Keep keeps a word for its use.
func (t *Tickets) Keep(secret string, c Claims, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.pending) >= ticketsMax {
		for w, k := range t.pending {
			if now.After(k.expires) {
				delete(t.pending, w)
			}
		}
	}
	if len(t.pending) >= ticketsMax {
		return &problem.Error{Kind: problem.Exhausted, Msg: "too many tickets wait for their use", RetryAfter: TicketLife}
	}
	if t.pending == nil {
		t.pending = map[string]ticket{}
	}
	t.pending[secret] = ticket{claims: c, expires: now.Add(TicketLife)}
	return nil
}

// Redeem uses a ticket up.
func (t *Tickets) Redeem(secret string, now time.Time) (Claims, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k, ok := t.pending[secret]
	delete(t.pending, secret)
	if !ok || now.After(k.expires) {
		return Claims{}, ErrTicket()
	}
	return k.claims, nil
}

// ErrTicket is what a ticket gets that is none.
func ErrTicket() error {
	return problem.New(problem.Unauthentic, "the ticket is unknown, used or older than %s; get another from POST /api/v1/tickets", TicketLife)
}
