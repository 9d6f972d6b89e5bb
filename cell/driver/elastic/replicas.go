package elastic

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"parley/cell/store/storeowner"
	"parley/internal/problem"
)

// With cluster.routing.allocation.awareness.balance, as in Amazon's Multi-AZ with Standby, OpenSearch refuses an index
// template unless its copies of a shard are a multiple of the zones.

const defaultReplicas = 1

// zoneRefusal matches that refusal, and captures the number of zones.
var zoneRefusal = regexp.MustCompile(`multiple of total awareness attributes \[(\d{1,2})\]`)

// sendTemplate installs the index template. Unless the replicas are configured, it adapts them to the cluster's zones.
func (d *DB) sendTemplate(ctx context.Context, owner storeowner.Record, onlyCreate bool) error {
	send := func(replicas int) error {
		r := esapi.IndicesPutIndexTemplateRequest{Name: d.cfg.Prefix, Body: template(&d.cfg, replicas, owner)}
		if onlyCreate {
			r.Create = new(true)
		}
		return d.do(ctx, r, nil)
	}
	if d.cfg.Replicas != nil {
		return send(*d.cfg.Replicas)
	}
	// The cluster does not validate a template that it already has, so its refusal alone would miss a change of its settings.
	err := send(max(defaultReplicas, d.balancedZones(ctx)-1))
	if zones := requiredZones(err); zones > 0 { // it hides its settings
		return send(zones - 1)
	}
	return err
}

// requiredZones returns the number of zones if err refuses a template's replicas, and otherwise 0.
func requiredZones(err error) (zones int) {
	if refusal, ok := errors.AsType[*responseError](err); ok {
		if match := zoneRefusal.FindStringSubmatch(refusal.reason); match != nil {
			zones, _ = strconv.Atoi(match[1]) // it consists of digits
		}
	}
	return zones
}

func errUnbalanced(zones int) error {
	return problem.New(problem.Invalid, "elasticsearch: the cluster requires equally many copies in each of its %d zones; "+
		"remove the setting replicas, or set it to %d", zones, zones-1)
}

// checkReplicas returns a check that the cluster would accept the configured replicas. It passes if the cluster hides its settings.
func checkReplicas(replicas *int) func(*client, context.Context, string) error {
	return func(c *client, ctx context.Context, _ string) error {
		if replicas == nil {
			return nil
		}
		if zones := c.balancedZones(ctx); (*replicas+1)%zones != 0 {
			return errUnbalanced(zones)
		}
		return nil
	}
}

// balancedZones returns the number of zones over which the cluster balances the copies, or 1.
func (c *client) balancedZones(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var got struct{ Transient, Persistent, Defaults map[string]any }
	_ = c.do(ctx, esapi.ClusterGetSettingsRequest{IncludeDefaults: new(true), FlatSettings: new(true)}, &got) // got stays empty
	// The server returns a list as an array or as text with commas.
	values := func(key string) []string {
		for _, settings := range []map[string]any{got.Transient, got.Persistent, got.Defaults} {
			if v, ok := settings["cluster.routing.allocation.awareness."+key]; ok {
				return strings.FieldsFunc(fmt.Sprint(v), func(r rune) bool { return strings.ContainsRune("[], ", r) })
			}
		}
		return nil
	}
	zones := 1
	if strings.Join(values("balance"), "") == "true" {
		for _, attribute := range values("attributes") {
			zones = max(zones, len(values("force."+attribute+".values")))
		}
	}
	return zones
}
