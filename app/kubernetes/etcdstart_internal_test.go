package kubernetes

import (
	"strings"
	"testing"
)

func TestEtcdStart(t *testing.T) {
	started := func(id uint64, name string) etcdMember {
		return etcdMember{ID: id, Name: name, PeerURLs: []string{name + ":2380"}, ClientURLs: []string{name + ":2379"}}
	}
	b, c := started(2, "b"), started(3, "c")
	added := etcdMember{ID: 9, PeerURLs: []string{"a:2380"}}
	founder := etcdMember{ID: 1, Name: "a", PeerURLs: []string{"a:2380"}}
	running := func(members ...etcdMember) etcdPeer { return etcdPeer{members: members} }
	empty, silent := etcdPeer{empty: true}, etcdPeer{}
	const all = "a=a:2380,b=b:2380,c=c:2380"
	restart := etcdStart{state: "existing", cluster: "a=a:2380"}

	for name, test := range map[string]struct {
		hasData  bool
		joinedAs uint64
		b, c     etcdPeer
		want     etcdStart
	}{
		"first installation":                {b: empty, c: empty, want: etcdStart{state: "new", cluster: all}},
		"late founding member":              {b: running(founder, b, c), want: etcdStart{state: "new", cluster: all}},
		"empty while a peer is down":        {b: empty, c: silent, want: etcdStart{wait: "may be on c"}},
		"not added yet":                     {b: running(b), c: empty, want: etcdStart{wait: "not a member yet"}},
		"added":                             {b: running(b, added), c: empty, want: etcdStart{state: "existing", cluster: "a=a:2380,b=b:2380", joinAs: 9}},
		"added, and one peer is behind":     {b: running(b, c), c: running(b, c, added), want: etcdStart{state: "existing", cluster: all, joinAs: 9}},
		"lost volume":                       {b: running(started(1, "a"), b, c), want: etcdStart{wait: "lost its data"}},
		"restart":                           {hasData: true, b: running(started(1, "a"), b, c), want: restart},
		"restart of the whole cluster":      {hasData: true, want: restart},
		"restart while growing from one":    {hasData: true, b: empty, c: empty, want: restart},
		"restart just after joining":        {hasData: true, joinedAs: 9, b: running(b, c, added), want: restart},
		"removed, with its old volume":      {hasData: true, joinedAs: 5, b: running(b, c), want: etcdStart{wait: "not a member yet"}},
		"added again, with its old volume":  {hasData: true, joinedAs: 5, b: running(b, c, added), want: etcdStart{state: "existing", cluster: all, joinAs: 9}},
		"founder with data but no requests": {hasData: true, b: running(founder, b, c), want: restart},
	} {
		t.Run(name, func(t *testing.T) {
			pod := etcdPod{
				name: "a", peerURL: "a:2380", hasData: test.hasData, joinedAs: test.joinedAs,
				configured: map[string]string{"a:2380": "a", "b:2380": "b", "c:2380": "c"},
			}
			got := pod.decide(map[string]etcdPeer{"b:2380": test.b, "c:2380": test.c})
			if test.want.wait != "" && strings.Contains(got.wait, test.want.wait) {
				got.wait = test.want.wait
			}
			if got != test.want {
				t.Errorf("got %+v, want %+v", got, test.want)
			}
		})
	}
}

func TestEtcdStart_PodOutsideTheDeploymentNeverCreatesACluster(t *testing.T) {
	pod := etcdPod{name: "b", peerURL: "b:2380", configured: map[string]string{"a:2380": "a"}}
	if got := pod.decide(map[string]etcdPeer{"a:2380": {empty: true}}); got.wait == "" {
		t.Errorf("got %+v", got)
	}
}
