package ctl_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// An older node refuses the fields that it does not know, so a command sends only what it uses.
func TestRequestBodies(t *testing.T) {
	bodies := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a partial body fails the comparison
		bodies <- string(body)
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	client, err := apiclient.Remote(server.URL, "", "")
	testutil.Must(t, err)
	defer client.Close()
	n := &node{t: t, api: client}

	for _, c := range []struct{ command, want string }{
		{"bans add user u -y", `{"kind":"user","value":"u"}`},
		{"bans add user u -y --for 1ms --reason r --purge", `{"kind":"user","value":"u","reason":"r","seconds":1,"purge":true}`},
		{"clients kick c -y", `{"id":"c"}`},
		{"log-level info", `{"level":"info","seconds":600}`},
		{"trace start --client c", `{"client":"c","minutes":10}`},
		{"users set u", `[{"username":"u"}]`},
		{"users set u --keep-old 1m", `[{"username":"u","keepOldSeconds":60}]`},
		{"messages publish t on -q 0", `{"topic":"t","payload":"b24=","encoding":"base64","qos":0}`},
		{"messages publish t on -r --expiry 1m", `{"topic":"t","payload":"b24=","encoding":"base64","qos":1,"retain":true,"expiry":60}`},
		{"messages request t on", `{"topic":"t","payload":"on","encoding":"text","timeout":10}`},
		{
			"messages request t --file - --response-topic r --any-reply --client c --receipt --content-type x --property k=v",
			`{"topic":"t","payload":"/w==","encoding":"base64","timeout":10,"responseTopic":"r","anyReply":true,` +
				`"client":"c","receipt":true,"contentType":"x","userProperties":{"k":"v"}}`,
		},
	} {
		n.output(ctl.Env{Stdin: strings.NewReader("\xff")}, strings.Fields(c.command)...)
		if got := testutil.Receive(t, bodies); got != c.want {
			t.Errorf("%q sent %s, want %s", c.command, got, c.want)
		}
	}
}

func TestSessionsOfAnOlderNode(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := `{"clients":[{"id":"pump","state":"elsewhere","node":"b602"}]}`
		if r.URL.Query().Has("brief") {
			w.WriteHeader(http.StatusUnprocessableEntity)
			body = `{"title":"invalid request","status":422,"errors":["unknown query parameter (query.brief)"]}`
		}
		_, _ = io.WriteString(w, body)
	}))
	defer server.Close()
	client, err := apiclient.Remote(server.URL, "", "")
	testutil.Must(t, err)
	defer client.Close()

	if got := (&node{t: t, api: client}).output(ctl.Env{}, "sessions"); !strings.Contains(got, "b602") {
		t.Errorf("the list is %q", got)
	}
}

// In a field of 32 bits, this duration would become one second.
func TestDurationsDoNotWrap(t *testing.T) {
	n := start(t, admintest.Options{})
	for _, command := range []string{
		"bans add user u -y --for", "users set u --keep-old", "messages publish t x --expiry", "log-level info --for",
	} {
		if n.execute(t.Context(), ctl.Env{Stdout: io.Discard}, strings.Fields(command+" 4294967297s")...) == nil {
			t.Errorf("%s accepted the duration", command)
		}
	}
}

// The client recognizes the node's hints by their text, so rewording one must not go unnoticed.
func TestHintsNameCommands(t *testing.T) {
	n, ctx := start(t, admintest.Options{}), t.Context()
	n.Connect("online")
	n.Connect("offline").MustSend(&mqtt.Disconnect{})
	n.AwaitEnd("offline")

	for want, err := range map[string]error{
		"use rocketmqtt sessions delete ID": n.api.Post(ctx, "/client/disconnect", api.NamedBody{ID: "offline"}, nil),
		"rocketmqtt clients show ID":        n.api.Get(ctx, "/client/backlog", url.Values{"id": {"online"}}, nil),
		"rocketmqtt bans list":              n.api.Delete(ctx, "/bans", url.Values{"kind": {"user"}, "value": {"u"}}, nil),
		"rocketmqtt users list":             n.api.Get(ctx, "/user", url.Values{"username": {"a b"}}, nil),
		"rocketmqtt delayed list":           n.api.Get(ctx, "/delayed/message", url.Values{"id": {"7"}}, nil),
		"the node may be older":             n.api.Get(ctx, "/future", nil, nil),
	} {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "URL") {
			t.Errorf("got %v, want a hint with %q", err, want)
		}
	}
}
