package controlplane

import "context"

func (l *leader) runStoreChecks(context.Context) {}
