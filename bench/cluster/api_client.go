package cluster

import (
	"context"
	"net"

	"parley/client"
	"parley/internal/wire/chat"
)

// ClientWithToken returns a client of the first edge.
func (c *Cluster) ClientWithToken(token string) (*client.Client, error) {
	return client.New(client.Config{URL: c.info.Edges[0].URL, Token: token})
}

// DemoAdmin returns a client with an admin service token for the first workspace.
func (c *Cluster) DemoAdmin(ctx context.Context) (*client.Client, error) {
	token, err := c.AdminToken(ctx, c.FirstWorkspace())
	if err != nil {
		return nil, err
	}
	return c.ClientWithToken(token)
}

// AdminToken returns an admin service token for a workspace.
func (c *Cluster) AdminToken(ctx context.Context, slug string) (string, error) {
	var out struct {
		Token string `json:"token"`
	}
	err := c.operator.JSON(ctx, callTimeout, &out, "workspace", "token", slug, "--role", "admin")
	return out.Token, err
}

// RegisterDevice registers a device for the user with the given token. It resets its connection
// afterwards, so that tens of thousands of calls do not exhaust the ephemeral ports.
func (c *Cluster) RegisterDevice(ctx context.Context, token string, r chat.DeviceRequest) error {
	user, err := client.New(client.Config{URL: c.info.Edges[0].URL, Token: token, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // only an optimization
		}
		return conn, err
	}})
	if err != nil {
		return err
	}
	defer user.Close()
	_, err = user.RegisterDevice(ctx, r)
	return err
}
