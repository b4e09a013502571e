package api

import (
	"encoding/json"
	"testing"
)

// A password is generated only for an item that has no such field.
func FuzzDecodeUsers(f *testing.F) {
	for _, seed := range []string{`{"username":"a"}`, ` [{"user_id":"a","password":"b"}]`, `{"username":"a","password":null}`, "null", "[]"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, body string) {
		changes, isArray, problem := decodeUsers([]byte(body))
		if problem != nil {
			return
		}
		if !isArray {
			body = "[" + body + "]"
		}
		var items []map[string]any
		if err := json.Unmarshal([]byte(body), &items); err != nil || len(items) != len(changes) {
			t.Fatalf("%d items and %d changes: %v", len(items), len(changes), err)
		}
		for i, c := range changes {
			if password, given := items[i]["password"]; given != (c.Password != "") || (given && password != c.Password) || c.Name == "" {
				t.Errorf("%v became %+v", items[i], c)
			}
		}
	})
}
