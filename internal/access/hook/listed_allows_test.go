package hook

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// isListedAllow reports whether docs/reference/hooks.md lists r as an allow in the given protocol.
// It shares no code with the decoders.
func isListedAllow(preset, answer string, r reply) bool {
	text := strings.TrimSpace(strings.TrimPrefix(r.body, "\ufeff"))
	lower := strings.ToLower(text)
	var object map[string]any
	isObject := strings.HasPrefix(text, "{") && json.Unmarshal([]byte(text), &object) == nil
	has := func(name string, value any) (found bool) {
		for key, v := range object {
			found = found || (strings.EqualFold(key, name) && v == value)
		}
		return found
	}
	bare := strings.Trim(lower, `"`)
	saysNo := has("result", "deny") || has("result", "ignore") || has("result", "next") || has("ok", false) ||
		slices.Contains([]string{"deny", "ignore", "next", "false"}, bare) || strings.HasPrefix(bare, "deny ") || text == "result=deny"
	changes, _ := object["modifiers"].(map[string]any)
	mountpoint, _ := object["mountpoint"].(string)
	if r.status/100 != 2 ||
		(r.status != 204 && (saysNo || len(changes) > 0 || mountpoint != "" || (strings.HasPrefix(text, "{") && !isObject))) {
		return false
	}
	saysAllow := bare == "allow" || strings.HasPrefix(bare, "allow ")
	formAllows := strings.Contains(lower, "result=allow") || strings.Contains(lower, "result=ok")
	switch {
	case preset == EMQX4 || preset == NanoMQ:
		return r.status == 200
	case answer == AnswerStatus:
		return true
	case preset == EMQX5:
		return r.status == 204 || (r.status == 200 && (object["result"] == "allow" || strings.Contains(text, "result=allow")))
	case preset == GoAuth && answer == AnswerText:
		return text == "ok"
	case preset == GoAuth && answer == AnswerJSON:
		return has("ok", true)
	case preset == GoAuth:
		return text == "" || lower == "ok" || has("ok", true)
	case preset == RabbitMQ:
		return (r.status == 200 || r.status == 201) && saysAllow
	case preset == VerneMQ:
		return r.status == 200 && object["result"] == "ok"
	}
	return r.status == 204 || bare == "ok" || saysAllow || formAllows || has("result", "allow") || has("result", "ok") || has("ok", true)
}

// checkOnlyListedAllows fails the test if a decoder treats r as an allow that isListedAllow does
// not list. It returns the number of allows.
func checkOnlyListedAllows(t *testing.T, r reply) (allows int) {
	t.Helper()
	if r.status == 204 {
		r.body = "" // a 204 response never has a body
	}
	for _, p := range protocols {
		for _, isLogin := range []bool{true, false} {
			a, err := presetOf(p.preset, p.answer).decode(&response{
				status: r.status, mediaType: r.mediaType, body: []byte(r.body), isLogin: isLogin,
			})
			if a.Decision != Allow {
				continue
			}
			allows++
			if err != nil || !isListedAllow(p.preset, p.answer, r) {
				t.Fatalf("%v allows %d %q (error: %v)", p, r.status, r.body, err)
			}
		}
	}
	return allows
}

func TestOnlyListedResponsesAllow(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	allows := 0
	for range testutil.Size(t, 5_000, 300_000) {
		r := responses[random.IntN(len(responses)-1)].reply
		if random.IntN(2) == 0 {
			var fields []string
			for range random.IntN(4) {
				fields = append(fields,
					pick(`"result"`, `"result"`, `"Result"`, `"ok"`, `"OK"`, `"error"`, `"mountpoint"`, `"modifiers"`, `"x"`)+":"+
						pick(`"allow"`, `"ok"`, `"deny"`, `"ignore"`, `"next"`, `true`, `false`, `null`, `0`, `""`,
							`["allow"]`, `{"result":"allow"}`))
			}
			r.body = "{" + strings.Join(fields, ",") + "}"
		}
		cut := random.IntN(len(r.body) + 1)
		switch random.IntN(8) {
		case 0:
			r.body = r.body[:cut]
		case 1:
			r.body = r.body[:cut] + pick(" ", "\n", `"`, "}", "\x00", "allow", "ok") + r.body[cut:]
		case 2:
			r.status = 100 + random.IntN(500)
		case 3:
			r.mediaType = pick("", mediaJSON, "text/plain", "text/html")
		}
		allows += checkOnlyListedAllows(t, r)
	}
	if allows == 0 {
		t.Error("no response was an allow, so the test proves nothing")
	}
}

func FuzzResponse(f *testing.F) {
	for _, tt := range responses[:len(responses)-1] {
		f.Add(tt.status, tt.body)
	}
	f.Fuzz(func(t *testing.T, status int, body string) {
		if strings.Contains(body, "=") { // isListedAllow does not decode forms
			_, _ = decodeAny(&response{status: status, body: []byte(body)})
			return
		}
		checkOnlyListedAllows(t, reply{status, "", body})
	})
}
