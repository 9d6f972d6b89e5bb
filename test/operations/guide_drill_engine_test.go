//go:build e2e && engines

package operations_test

import "testing"

func TestGuide_ADrillReachesTheReplicasOfACellOnEngines(t *testing.T) {
	l := newLargeInstallation(t)
	sh := l.operator
	l.joinBlock = "parley serve --data parley-data --join @join-token --allow-faults"
	sh.Run("parley cell create large --region main --stores stores.yaml --replicas 2")
	token := joinToken(sh.Run("parley node token --cell large --machines 2"))
	l.join(token)
	l.join(token)
	sh.Run("parley node wait --timeout 5m")
	sh.Save("replicas.yaml", `name: replicas
load: {cells: [large], users: 4, channels: 2, posts_per_second: 8}
steady_state: {for: 2s, max_latency: 60s}
faults:
  - {do: pause, target: {role: cell, cell: large}, for: 2s}
  - {do: kill, target: {name: large-r2}, for: 5s}`)
	sh.Repeat("parley chaos run replicas.yaml --dry-run")
	sh.Run("parley chaos run replicas.yaml --yes --dir replicas", "drill replicas passed")
	sh.Run("parley audit --action fault.inject", "(pause) on large-r1, large-r2 for 2s", "(kill) on large-r2 for 5s")
}
