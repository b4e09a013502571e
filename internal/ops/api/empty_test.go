package api_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Only the filters, cursors and options of a listing may be empty.
func TestEveryEmptyParameterIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		var doc document
		testutil.Must(t, json.Unmarshal(s.document(), &doc))
		for path, operations := range doc.Paths {
			for method, op := range operations {
				for _, p := range op.Parameters {
					selects := p.Name == "node" || (path == "/sessions" && p.Name != "after") || (path == "/payload" && p.Name == "id")
					status, b := s.request(strings.ToUpper(method), path+"?"+p.Name+"=", "", "")
					isRefused := status == http.StatusUnprocessableEntity && strings.Contains(string(b), p.Name+" is empty")
					if isRefused != (method != "get" || selects) {
						t.Errorf("%s %s?%s=: %d %s", method, path, p.Name, status, b)
					}
				}
			}
		}
	})
}

// Each string in a request body has a minimum length or a list of values, unless it is listed here.
func TestEveryEmptyFieldIsRefused(t *testing.T) {
	mayBeEmpty := []string{
		"/bans reason", "/publish contentType", "/publish responseTopic", "/request contentType", "/sessions/delete next",
		"/sessions/delete revision", "/sessions/delete user", // these then match no other session
		"/users/delete usernames", "/users/end-old usernames", // the handlers check the names
	}
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		var doc struct{ Paths map[string]*huma.PathItem }
		testutil.Must(t, json.Unmarshal(s.document(), &doc))
		registry := schemas(t, s.document())

		var accepted []string
		var visit func(path, field string, schema *huma.Schema)
		visit = func(path, field string, schema *huma.Schema) {
			if schema.Ref != "" {
				schema = registry.SchemaFromRef(schema.Ref)
			}
			if schema.Type == huma.TypeString && schema.MinLength == nil && schema.Enum == nil {
				accepted = append(accepted, path+" "+field)
			}
			for name, property := range schema.Properties {
				visit(path, name, property)
			}
			for _, part := range append(schema.OneOf, schema.Items) {
				if part != nil {
					visit(path, field, part)
				}
			}
		}
		for path, item := range doc.Paths {
			if item.Post != nil && item.Post.RequestBody.Content["application/json"] != nil {
				visit(path, "", item.Post.RequestBody.Content["application/json"].Schema)
			}
		}
		slices.Sort(accepted)
		if !slices.Equal(accepted, mayBeEmpty) {
			t.Errorf("these fields may be empty: %q", accepted)
		}

		for path, body := range map[string]string{
			"/follow": `{"client":"","filter":"a"}`, "/request": `{"topic":"a","client":""}`, "/users/delete": `{"usernames":[""]}`,
		} {
			if status, b := s.request(http.MethodPost, path, "", body); status/100 != 4 {
				t.Errorf("%s with %s: %d %s", path, body, status, b)
			}
		}
	})
}
