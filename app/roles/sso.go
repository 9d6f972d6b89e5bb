package roles

import "parley/cell/api"

func (w *cell) addSSO(*api.Deps) error { return nil }

// SSO configures single sign-on.
type SSO struct {
	AllowPrivate bool `yaml:"allow_private" doc:"allow identity providers at private and loopback addresses, and over plain HTTP; any workspace owner can then make the cell send requests to its own network"`
}
