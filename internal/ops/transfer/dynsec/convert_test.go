package dynsec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func sample(t testing.TB) []byte {
	b, err := os.ReadFile("testdata/dynamic-security.json")
	testutil.Must(t, err)
	return b
}

func TestUsers(t *testing.T) {
	r, err := Convert(sample(t))
	testutil.Must(t, err)
	got := regexp.MustCompile(`:\$7\$101\S+`).ReplaceAllString(string(r.Passwords), "")
	if !strings.HasSuffix(got, ".\nadmin\nsensor\nviewer\npump clientid=\"pump\"\nbound clientid=\"device-9\"\n") || len(r.LeftOut) != 2 {
		t.Errorf("converted\n%s\nand left out %v", got, r.LeftOut)
	}
}

func TestNameWithAColonKeepsItsRules(t *testing.T) {
	r, err := Convert(bytes.ReplaceAll(sample(t), []byte(`"sensor"`), []byte(`"00:1a:2b"`)))
	testutil.Must(t, err)
	if !bytes.Contains(r.ACL, []byte("\nuser 00:1a:2b\ntopic ")) || bytes.Contains(r.Passwords, []byte("00:1a")) ||
		!slices.Contains(r.LeftOut, LeftOut{"password", "00:1a:2b", reasonName}) {
		t.Errorf("converted\n%s\n%s\nand left out %v", r.Passwords, r.ACL, r.LeftOut)
	}
}

func TestUndefinedRoleIsReported(t *testing.T) {
	r, err := Convert([]byte(`{"clients":[{"username":"a","roles":[{"rolename":"Admin"}]}],"roles":[{"rolename":"admin"}]}`))
	testutil.Must(t, err)
	if !slices.ContainsFunc(r.LeftOut, func(l LeftOut) bool { return l.What == "role" && l.Name == "Admin" }) {
		t.Errorf("left out %v", r.LeftOut)
	}
}

func TestFailedDenialRemovesAccess(t *testing.T) {
	r, err := Convert([]byte(`{"clients":[{"username":"ann","roles":[{"rolename":"r"}]}],"roles":[{"rolename":"r","acls":[` +
		`{"acltype":"publishClientSend","topic":"vault/*","allow":false,"priority":1},` +
		`{"acltype":"publishClientSend","topic":"#","allow":true}]}]}`))
	testutil.Must(t, err)
	rules, err := acl.Parse("acl", r.ACL)
	testutil.Must(t, err)
	isReported := slices.ContainsFunc(r.LeftOut, func(l LeftOut) bool {
		return l.Name == "ann" && strings.Contains(l.Reason, "vault/#")
	})
	if !isReported || rules.For("c", "ann", nil).MayPublish("vault/key").Allowed {
		t.Errorf("left out %v, and wrote:\n%s", r.LeftOut, r.ACL)
	}
}

// firstMatch is how the plugin decides (plugins/dynamic-security/acl.c).
func firstMatch(roles []role, fallback bool, matches func(e entry) bool, types ...string) bool {
	for _, r := range roles {
		for _, aclType := range types {
			for _, e := range r.entries(aclType) {
				if matches(e) {
					return e.Allow
				}
			}
		}
	}
	return fallback
}

// pluginAllows returns whether the plugin lets a client publish to a topic, and whether it can
// receive the topic through any of the given filters.
func pluginAllows(c *config, name string, filters []string) (write, read bool) {
	d := c.DefaultACLAccess
	matches := func(e entry) bool { return topic.Match(e.Topic, name) }
	subscribes := slices.ContainsFunc(filters, func(f string) bool {
		_, inner, _, _ := topic.ParseShare(f)
		return topic.Match(inner, name) && firstMatch(c.Roles, d.Subscribe, func(e entry) bool {
			// In a pattern, wildcards also match $.
			return e.Topic == f || (e.ACLType == "subscribePattern" && coveredBy([]string{"x/" + e.Topic}, "x/"+f))
		}, "subscribeLiteral", "subscribePattern")
	})
	return firstMatch(c.Roles, d.PublishClientSend, matches, "publishClientSend"),
		subscribes && firstMatch(c.Roles, d.PublishClientReceive, matches, "publishClientReceive")
}

func TestNeverGrantsMore(t *testing.T) {
	names := []string{"a", "b", "a/a", "a/b", "b/a", "b/b", "a/b/c", "$x", "$x/a"}
	filters := append([]string{"#", "+", "+/#", "+/+", "a/#", "a/+", "+/b", "a/b/#", "$x/#"}, names...)
	ruled := append([]string{"$share/#", "$share/g/#", "$share/+/a/#", "$share/g/a/b", "$share/h/+/b"}, filters...)
	types := []string{"publishClientSend", "publishClientReceive", "subscribeLiteral", "subscribePattern"}
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	coin := func() bool { return rng.IntN(2) == 0 }
	for range testutil.Size(t, 300, 30_000) {
		c := config{Clients: []user{{Username: "u"}}}
		c.DefaultACLAccess = &struct{ PublishClientSend, PublishClientReceive, Subscribe bool }{coin(), coin(), coin()}
		for i := range 2 {
			r := role{Rolename: fmt.Sprint(i)}
			for range rng.IntN(6) {
				r.ACLs = append(r.ACLs, entry{types[rng.IntN(4)], ruled[rng.IntN(len(ruled))], rng.IntN(2), coin()})
			}
			c.Roles, c.Clients[0].Roles = append(c.Roles, r), append(c.Clients[0].Roles, reference{Rolename: r.Rolename})
		}
		text, err := json.Marshal(&c)
		testutil.Must(t, err)
		r, err := Convert(text)
		testutil.Must(t, err)
		rules, err := acl.Parse("acl", r.ACL)
		testutil.Must(t, err)
		if w := strings.Join(rules.Warnings(), "\n"); strings.Contains(w, "has no effect") {
			t.Fatalf("%s\n%s", w, r.ACL)
		}
		may := rules.For("c", "u", nil)
		reported := slices.ContainsFunc(r.LeftOut, func(l LeftOut) bool { return l.Reason == reasonNarrowed })
		for _, name := range names {
			write, read := pluginAllows(&c, name, filters)
			// A client that subscribes to the topic by name must not lose access silently either.
			_, byName := pluginAllows(&c, name, []string{name})
			mayWrite, mayRead := may.MayPublish(name).Allowed, may.MayRead(name).Allowed
			if (mayWrite && !write) || (mayRead && !read) ||
				(!reported && name[0] != '$' && ((write && !mayWrite) || (byName && !mayRead))) {
				t.Fatalf("%s: the plugin allows writing %v and reading %v\n%s\n%s", name, write, read, text, r.ACL)
			}
			var shared []string
			for _, f := range filters {
				shared = append(shared, "$share/g/"+f)
			}
			_, read = pluginAllows(&c, name, shared)
			_, byName = pluginAllows(&c, name, []string{"$share/g/" + name})
			d, only := may.MaySubscribe("$share/g/" + name)
			mayRead = d.Allowed && (only == nil || only(name))
			if (mayRead && !read) || (!reported && name[0] != '$' && byName && !mayRead) {
				t.Fatalf("%s: the plugin allows reading through a group: %v\n%s\n%s", name, read, text, r.ACL)
			}
		}
	}
}

// FuzzConvert checks that names and topics cannot break the output files.
func FuzzConvert(f *testing.F) {
	f.Add(sample(f))
	f.Add([]byte(`{"clients":[{"username":"a","roles":[{"rolename":"r"}]},{"username":"b\nuser c"}],"roles":[{"rolename":"r","acls":[` +
		`{"acltype":"publishClientSend","topic":"a\nuser x","allow":true},{"acltype":"publishClientSend","topic":"%u/#/ ","allow":false}]}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := Convert(text)
		if errors.Is(err, ErrInvalid) {
			return
		}
		testutil.Must(t, err)
		passwords, err := auth.ParsePasswords(r.Passwords)
		testutil.Must(t, err)
		if _, err := acl.Parse("acl", r.ACL); err != nil || passwords.Users() != r.Users {
			t.Fatalf("%v\n%s\n%s", err, r.Passwords, r.ACL)
		}
	})
}
