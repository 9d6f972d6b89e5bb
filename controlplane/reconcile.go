package controlplane

import "context"

func (l *leader) runReconciliation(context.Context) {}
