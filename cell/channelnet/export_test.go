package channelnet

// SetVersion overrides the protocol version to simulate another release.
func (p *Peers) SetVersion(v uint32) { p.version = v }

// SetLevel overrides the feature level to simulate another release.
func (p *Peers) SetLevel(level uint32) { p.level = level }

// SetLevel overrides the feature level to simulate another release.
func (s *Server) SetLevel(level uint32) { s.level = level }
