package auth

import (
	"strings"
	"testing"
)

func TestFailedDenyRefusesTheRules(t *testing.T) {
	for _, rules := range []any{
		[]any{map[string]any{"permission": "deny", "action": "all", "topic": "vault/*"}},
		map[string]any{"all": []any{"#", "!vault/#"}},
	} {
		_, err := ParseRules(map[string]any{"acl": rules}, &Request{}, "w")
		if err == nil || !strings.Contains(err.Error(), `deny "vault/#"`) {
			t.Errorf("%v: got %v", rules, err)
		}
	}
}
