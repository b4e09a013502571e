package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

type described struct {
	Name, Description string
	Required          bool
	Schema            struct{ Type any }
}

type document struct {
	Paths map[string]map[string]struct {
		Summary    string
		Roles      []string `json:"x-roles"`
		Parameters []described
		Responses  map[string]described
	}
	Components struct {
		Schemas map[string]struct{ Properties map[string]described }
	}
}

func parseDocument(t *testing.T) (doc document) {
	t.Helper()
	testutil.Must(t, json.Unmarshal(serve(t, nil).document(), &doc))
	return doc
}

func TestEverythingIsDescribed(t *testing.T) {
	doc := parseDocument(t)
	for name, schema := range doc.Components.Schemas {
		for field, p := range schema.Properties {
			if p.Description == "" {
				t.Errorf("the field %s.%s has no doc tag", name, field)
			}
		}
	}
	for path, operations := range doc.Paths {
		for method, op := range operations {
			for _, p := range op.Parameters {
				if p.Description == "" {
					t.Errorf("the parameter %s of %s %s has no doc tag", p.Name, method, path)
				}
			}
		}
	}
}

// Each operation admits exactly the roles that the document names.
func TestDocumentedRoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t))
		for path, operations := range parseDocument(t).Paths {
			for method, op := range operations {
				method = strings.ToUpper(method)
				for user, role := range map[string]string{
					"alice": "operator", "bob": "viewer", "shop": "publisher", "factory": "provisioner", "": "",
				} {
					want := http.StatusForbidden
					if role == "" {
						want = http.StatusUnauthorized
					} else if slices.Contains(op.Roles, role) {
						// the unknown parameter keeps the operation from running
						want = http.StatusUnprocessableEntity
					}
					status, b := s.request(method, path+"?unknown=1", user, "{}")
					if _, listed := op.Responses[fmt.Sprint(status)]; status != want || !listed {
						t.Errorf("%s %s as %q: %d %s, want a documented %d", method, path, role, status, b, want)
					}
				}
			}
		}
	})
}

var goSyntax = regexp.MustCompile(`\bGo\b|json:|unmarshal|map\[|u?int(8|16|32|64)|%!|struct\b|\[\]|strconv|Parse[A-Z]`)

// Whatever is wrong with a request, the document lists the status, and the error is not about Go.
func TestDocumentedErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		s.node.Connect("offline").MustSend(&mqtt.Disconnect{})
		s.node.AwaitEnd("offline")
		bodies := []string{
			"", "{", "[]", "null", "{}", `{"x":{"y":[1]}}`, `{"id":"nobody"}`, `{"id":7}`, `{"topic":"a/+"}`, `{"topic":"a","qos":1e0}`,
			`{"topic":"a","expiry":5000000000}`, `{"topic":"a","userProperties":{"a":1}}`,
			`{"filter":"a/#/b"}`, `{"filter":"a","minutes":5.0}`,
			`{"kind":"address","value":"x"}`, `{"kind":"user","value":"x","seconds":5000000000}`, "[" + strings.Repeat("1,", 5000) + "1]",
		}
		for path, operations := range parseDocument(t).Paths {
			for method, op := range operations {
				check := func(query, body string, change ...func(*http.Request)) {
					status, b := s.request(strings.ToUpper(method), path+"?"+query, "", body, change...)
					if _, listed := op.Responses[fmt.Sprint(status)]; !listed || (status >= 400 && goSyntax.Match(b)) {
						t.Errorf("%s %s?%s %.50s: %d (documented: %v) %.300s", method, path, query, body, status, listed, b)
					}
				}
				for _, query := range oddQueries(op.Parameters) {
					check(query, "")
				}
				if _, takesJSON := op.Responses["415"]; !takesJSON {
					continue
				}
				for _, body := range bodies {
					check("", body)
				}
				check("", "{}", func(r *http.Request) { r.Header.Set("Content-Type", "text/plain") })
			}
		}
	})
}

// oddQueries returns queries in which one parameter is unusual and the other required ones are set.
func oddQueries(parameters []described) []string {
	queries := []string{""}
	for _, odd := range parameters {
		for _, value := range []string{"a/%23/b", "a/+/b", "offline", "%FF", "7"} {
			query := odd.Name + "=" + value
			for _, p := range parameters {
				if p.Required && p.Name != odd.Name {
					query += "&" + p.Name + "=" + map[bool]string{true: "1", false: "user"}[p.Schema.Type == "integer"]
				}
			}
			queries = append(queries, query)
		}
	}
	return queries
}

func TestUnescapedPlus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		c := s.node.Connect("dev")
		c.Subscribe("x/+/y", 0)
		for _, topic := range []string{"a/1/b", "a/2/b", "a/ /b", "living room"} {
			c.PublishRetained(topic, "x", 1)
		}
		for request, want := range map[string]string{
			"GET /retained/count?filter=a/+/b":                       `"count":3`,
			"GET /retained/count?filter=+/+/%23":                     `"count":3`,
			"GET /retained/count?filter=+":                           `"count":1`,
			"GET /retained/count?filter=living+room":                 `"count":1`,
			"GET /retained/count?filter=" + url.QueryEscape("a/ /b"): `"count":1`,
			"GET /clients?subscription=x/+/y":                        `"id":"dev"`,
			"GET /topic?name=a/+/b":                                  "takes no wildcards",
			"GET /topics?prefix=a/+/":                                "takes no wildcards",
			"GET /explain?topic=a/+/b":                               "takes no wildcards",
			"DELETE /retained?filter=a/+/b&expect=3":                 "write %2B",
		} {
			method, path, _ := strings.Cut(request, " ")
			if _, b := s.request(method, path, "", ""); !strings.Contains(string(b), want) {
				t.Errorf("%s: %s, want %s", request, b, want)
			}
		}
	})
}
