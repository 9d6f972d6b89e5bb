package directory

// SetCurrentCheck sets the function behind CheckCurrent. It must not block.
func (d *Directory) SetCurrentCheck(check func(Workspace) error) { d.currentCheck.Store(&check) }

// CheckCurrent returns an error if another cell may have taken over a workspace that this one serves. Call it before
// serving a client, because an outdated copy lacks revocations.
func (d *Directory) CheckCurrent(w Workspace) error {
	if check := d.currentCheck.Load(); check != nil && w.Standby.ID != 0 {
		return (*check)(w)
	}
	return nil
}
