package channelnet

// SetVersion overrides the protocol version to simulate another release.
func (p *Peers) SetVersion(v uint32) { p.version = v }
