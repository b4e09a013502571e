package console_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// A form without any values changes nothing, and the destructive ones refuse an empty filter.
func TestEmptyFieldsSelectNothing(t *testing.T) {
	// These forms have no filter, or show their empty fields to the operator who sends them.
	others := []string{
		"/publish", "/follow", "/follow/end", "/nodes/drain/cancel", "/users/set", "/users/import", "/users/end-old", "/users/delete",
	}
	synctest.Test(t, func(t *testing.T) {
		b := openWith(t, false, clustered)
		blank := url.Values{"id": {""}, "client": {""}, "filter": {""}, "node": {""}, "username": {""}, "topic": {""}}
		for _, path := range findForms(t) {
			// Stopping a trace that does not exist is no error.
			if status, _, _ := b.post(path, blank); status == http.StatusOK && path != "/follow/end" {
				t.Errorf("%s accepts empty fields", path)
			}
			if slices.Contains(others, path) {
				continue
			}

			_, _, question := b.get(path + "?filter=a&client=")
			_, _, result := b.post(path, url.Values{"filter": {"a"}, "client": {""}, "expect": {"1"}})
			if !strings.Contains(question, "A field is empty") || !strings.Contains(result, "A field is empty") {
				t.Errorf("%s accepts an empty client", path)
			}
		}
	})
}
