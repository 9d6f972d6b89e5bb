package elastic

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"parley/cell/store/storeowner"
	"parley/internal/problem"
)

// schemaVersion is the version of the mapping. A new version needs differently named indexes,
// rebuilt alongside the old ones.
const schemaVersion = 1

// indexSuffixPattern matches the part of every index name after the prefix.
const indexSuffixPattern = "-*q*-0*"

// metaKey is the key of the schema version in the mapping's _meta.
const metaKey = "parley_search_schema"

type object = map[string]any

// template returns the index template that applies to all of the cell's indexes. owner may be empty.
func template(c *Config, replicas int, owner storeowner.Record) io.Reader {
	keyword := func(indexed, values bool) object {
		return object{"type": "keyword", "index": indexed, "doc_values": values}
	}
	number := func(indexed bool) object { return object{"type": "long", "index": indexed} }
	return jsonBody(object{
		"index_patterns": []string{c.Prefix + indexSuffixPattern},
		"priority":       500,
		"_meta":          object{metaKey: schemaVersion, ownerKey: owner.Cell, clusterKey: owner.ClusterText()},
		"template": object{
			"aliases": object{c.Prefix: object{}},
			"settings": object{
				"number_of_shards": c.Shards, "number_of_replicas": replicas,
				// A message is indexed up to 1.5 s after it is posted and must be searchable
				// within two seconds. An explicit interval also keeps idle shards refreshing, so
				// the first search after a quiet period does not wait for a refresh.
				"refresh_interval": "500ms",
			},
			"mappings": object{
				"dynamic":  "strict",
				"_meta":    object{metaKey: schemaVersion},
				"_routing": object{"required": true},
				// Message text is read from the message store.
				"_source": object{"enabled": false},
				"properties": object{
					"place":   keyword(true, false),
					"words":   object{"type": "text", "analyzer": "whitespace", "index_options": "positions"},
					"extras":  keyword(true, false),
					"author":  keyword(true, false),
					"channel": keyword(true, true),
					"private": object{"type": "boolean", "doc_values": false},
					"gone":    object{"type": "boolean", "doc_values": false},
					"ts":      number(true),
					"stamp":   number(true),
					"id":      keyword(false, true),
					"root":    keyword(false, true),
					"seq":     number(false),
				},
			},
		},
	})
}

// createIndexBody returns the request body that creates an index with its write alias.
func createIndexBody(alias string) io.Reader {
	return jsonBody(object{"aliases": object{alias: object{"is_write_index": true}}})
}

func jsonBody(v any) io.Reader {
	b, err := json.Marshal(v)
	if err != nil {
		return bytes.NewReader(nil) // unreachable: maps of strings and numbers always marshal
	}
	return bytes.NewReader(b)
}

// schemas returns the schema version of each index that name resolves to. The version is 0 if the
// index declares none.
func (c *client) schemas(ctx context.Context, name string) (map[string]int, error) {
	var got map[string]struct {
		Mappings struct {
			Meta map[string]json.RawMessage `json:"_meta"`
		} `json:"mappings"`
	}
	err := c.do(ctx, esapi.IndicesGetMappingRequest{Index: []string{name}}, &got)
	if statusOf(err) == http.StatusNotFound {
		return nil, nil
	}
	out := make(map[string]int, len(got))
	for index, m := range got {
		out[index] = versionIn(m.Mappings.Meta)
	}
	return out, err
}

func versionIn(meta map[string]json.RawMessage) (n int) {
	if json.Unmarshal(meta[metaKey], &n) != nil {
		return 0
	}
	return n
}

// validateIndexes returns an error if an index does not belong to Parley or has an incompatible
// schema.
func validateIndexes(found map[string]int, prefix string) error {
	for _, index := range slices.Sorted(maps.Keys(found)) {
		v := found[index]
		switch {
		case index == prefix:
			return problem.New(problem.Invalid, "elasticsearch: an index named %s exists, but Parley needs that name for an alias: remove the index, or choose another prefix", prefix)
		case v == 0:
			return problem.New(problem.Invalid, "elasticsearch: the index %s was not created by Parley: its mapping has no %s; remove it from the alias, or choose a prefix other than %s", index, metaKey, prefix)
		case v != schemaVersion:
			return problem.New(problem.Invalid, "elasticsearch: the index %s has schema %d, but this release requires %d: %s", index, v, schemaVersion, schemaRemedy(v))
		}
	}
	return nil
}

func schemaRemedy(version int) string {
	if version > schemaVersion {
		return "run a newer release, or choose another prefix and rebuild"
	}
	return "choose another prefix, rebuild each workspace, then remove the old indexes"
}

// templateMetas returns the _meta of the index template with the given name, if it exists.
func (c *client) templateMetas(ctx context.Context, name string) (metas []map[string]json.RawMessage, err error) {
	var got struct {
		Templates []struct {
			Template struct {
				Meta map[string]json.RawMessage `json:"_meta"`
			} `json:"index_template"`
		} `json:"index_templates"`
	}
	err = c.do(ctx, esapi.IndicesGetIndexTemplateRequest{Name: name}, &got)
	if err != nil && statusOf(err) != http.StatusNotFound {
		return nil, setupError(err, "read the index template "+name, templatePrivilege)
	}
	for _, t := range got.Templates {
		metas = append(metas, t.Template.Meta)
	}
	return metas, nil
}

// checkTemplate returns an error if an existing index template does not belong to Parley or is too
// new.
func (c *client) checkTemplate(ctx context.Context, name string) error {
	metas, err := c.templateMetas(ctx, name)
	if err != nil {
		return err
	}
	for _, meta := range metas {
		switch v := versionIn(meta); {
		case v == 0:
			return problem.New(problem.Invalid, "elasticsearch: the index template %s was not created by Parley: it has no %s in its _meta; remove it, or choose another prefix", name, metaKey)
		case v > schemaVersion:
			return problem.New(problem.Invalid, "elasticsearch: the index template %s has schema %d, but this release supports %d: %s", name, v, schemaVersion, schemaRemedy(v))
		}
	}
	return nil
}
