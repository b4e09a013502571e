package hook

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// These tables are the contracts of the presets. They follow these sources:
//
//	emqx4     EMQX 4.4: emqx_auth_http.erl, emqx_acl_http.erl, emqx_auth_http_cli.erl
//	emqx5     EMQX 5.8: emqx_authn_http.erl, emqx_authz_http.erl, emqx_authz_rule_raw.erl
//	go-auth   mosquitto-go-auth: backends/http.go
//	nanomq    NanoNNG: auth_http.c
//	rabbitmq  rabbit_auth_backend_http.erl, rabbit_mqtt_processor.erl
//	vernemq   vmq_webhooks_plugin.erl

const (
	postJSON = " application/json "
	postForm = " application/x-www-form-urlencoded "
)

func TestRequests(t *testing.T) {
	const rabbit, rabbitEnd = "username=u&vhost=%2F&", "&tags=a+b&client_id=c1"
	rabbitTopic := func(permission, key string) string {
		return "POST /acl" + postForm + rabbit + "resource=topic&name=amq.topic&permission=" + permission + "&tags=a+b&routing_key=" + key +
			"&variable_map.client_id=c1&variable_map.username=u&variable_map.vhost=%2F"
	}
	rabbitResource := func(what string) string { return "POST /resource" + postForm + rabbit + what + rabbitEnd }
	for _, tt := range []struct {
		options                   Options
		allow                     string
		login, publish, subscribe []string
	}{
		{
			Options{SuperuserURL: "/super"},
			"ok",
			[]string{
				"POST /login" + postJSON + `{"clientid":"c1","username":"u","password":"p"}`,
				"POST /super" + postJSON + `{"clientid":"c1","username":"u"}`,
			},
			[]string{"POST /acl" + postJSON + `{"clientid":"c1","username":"u","action":"publish","topic":"a/b"}`},
			[]string{"POST /acl" + postJSON + `{"clientid":"c1","username":"u","action":"subscribe","topic":"a/+/#"}`},
		},
		{
			Options{Preset: EMQX4, SuperuserURL: "/super"},
			"",
			[]string{"POST /login" + postForm + "clientid=c1&username=u&password=p", "POST /super" + postForm + "clientid=c1&username=u"},
			[]string{"POST /acl" + postForm + "access=2&username=u&clientid=c1&ipaddr=192.0.2.7&topic=a%2Fb&mountpoint="},
			[]string{"POST /acl" + postForm + "access=1&username=u&clientid=c1&ipaddr=192.0.2.7&topic=a%2F%2B%2F%23&mountpoint="},
		},
		{
			Options{Preset: EMQX5},
			`{"result":"allow"}`,
			[]string{"POST /login" + postJSON + `{"clientid":"c1","username":"u","password":"p"}`},
			[]string{
				"POST /acl" + postJSON +
					`{"clientid":"c1","username":"u","peerhost":"192.0.2.7","action":"publish","topic":"a/b","qos":"1","retain":"true"}`,
			},
			[]string{
				"POST /acl" + postJSON +
					`{"clientid":"c1","username":"u","peerhost":"192.0.2.7","action":"subscribe","topic":"a/+/#","qos":"2","retain":"false"}`,
			},
		},
		{
			Options{Preset: EMQX5, Method: "GET"},
			`{"result":"allow"}`,
			[]string{"GET /login?clientid=c1&password=p&username=u "},
			[]string{"GET /acl?action=publish&clientid=c1&peerhost=192.0.2.7&qos=1&retain=true&topic=a%2Fb&username=u "},
			[]string{"GET /acl?action=subscribe&clientid=c1&peerhost=192.0.2.7&qos=2&retain=false&topic=a%2F%2B%2F%23&username=u "},
		},
		{
			Options{Preset: GoAuth, Method: "PUT", SuperuserURL: "/super"},
			"ok",
			[]string{
				"PUT /login" + postJSON + `{"clientid":"c1","username":"u","password":"p"}`, "PUT /super" + postJSON + `{"username":"u"}`,
			},
			[]string{"PUT /acl" + postJSON + `{"username":"u","clientid":"c1","topic":"a/b","acc":2}`},
			[]string{
				"PUT /acl" + postJSON + `{"username":"u","clientid":"c1","topic":"a/+/#","acc":4}`,
				"PUT /acl" + postJSON + `{"username":"u","clientid":"c1","topic":"a/b/c","acc":1}`,
			},
		},
		{
			Options{Preset: NanoMQ, SuperuserURL: "/super"},
			"",
			[]string{
				"POST /login" + postForm + "clientid=c1&username=u&password=p",
				"POST /super" + postForm + "clientid=c1&username=u&password=p",
			},
			[]string{"POST /acl" + postForm + "access=2&username=u&clientid=c1&ipaddr=192.0.2.7&topic=a%2Fb"},
			[]string{"POST /acl" + postForm + "access=1&username=u&clientid=c1&ipaddr=192.0.2.7&topic=a%2F%2B%2F%23"},
		},
		{
			Options{Preset: RabbitMQ, VhostURL: "/vhost", ResourceURL: "/resource"},
			"allow",
			[]string{
				"POST /login" + postForm + rabbit + "client_id=c1&password=p",
				"POST /vhost" + postForm + rabbit + "ip=192.0.2.7" + rabbitEnd,
			},
			[]string{rabbitTopic("write", "a.b"), rabbitResource("resource=exchange&name=amq.topic&permission=write")},
			[]string{
				rabbitTopic("read", "a.%2A.%23"), rabbitResource("resource=exchange&name=amq.topic&permission=read"),
				rabbitResource("resource=queue&name=mqtt-subscription-c1qos1&permission=configure"),
				rabbitResource("resource=queue&name=mqtt-subscription-c1qos1&permission=write"),
				rabbitResource("resource=queue&name=mqtt-subscription-c1qos1&permission=read"),
			},
		},
		{
			Options{Preset: VerneMQ},
			`{"result":"ok"}`,
			[]string{"POST /login" + postJSON + `auth_on_register {"mountpoint":"","client_id":"c1","username":"u","password":"p",` +
				`"peer_addr":"192.0.2.7","peer_port":4711,"clean_session":true}`},
			[]string{
				"POST /acl" + postJSON +
					`auth_on_publish {"mountpoint":"","client_id":"c1","username":"u","qos":1,"topic":"a/b","retain":true}`,
			},
			[]string{
				"POST /acl" + postJSON +
					`auth_on_subscribe {"mountpoint":"","client_id":"c1","username":"u","topics":[{"topic":"a/+/#","qos":2}]}`,
			},
		},
	} {
		t.Run(tt.options.Preset+tt.options.Method, func(t *testing.T) {
			s, o := newServer(t, reply{200, "", tt.allow}), tt.options
			if o.Preset == RabbitMQ {
				s.set("/login", reply{200, "", "allow a b"})
			}
			o.Login.URL, o.ACL.URL = "/login", "/acl"
			for _, url := range []*string{&o.Login.URL, &o.ACL.URL, &o.SuperuserURL, &o.VhostURL, &o.ResourceURL} {
				if *url != "" {
					*url = s.url + *url
				}
			}
			expect := func(want []string) {
				t.Helper()
				if got := s.take(); !slices.Equal(got, want) {
					t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
				}
			}
			client := connectAs("u", "p")
			who, result := newLogin(t, o).Authenticate(client)
			expect(tt.login)
			if result != auth.Allowed {
				t.Fatalf("%v, %v", result, who.Err)
			}
			client.Tags = who.Tags
			p := newPermissions(t, o)
			ask := func(q auth.AuthzRequest) {
				t.Helper()
				q.Client = client
				if authz, err := p.Authorize(t.Context(), &q); err != nil || !authz.Allowed {
					t.Errorf("%s: %+v, %v", q.Topic, authz, err)
				}
			}
			ask(auth.AuthzRequest{Action: acl.Publish, Topic: "a/b", QoS: 1, Retain: true})
			expect(tt.publish)
			ask(auth.AuthzRequest{Action: acl.Read, Topic: "a/+/#", QoS: 2})
			if p.ChecksDeliveries() {
				ask(auth.AuthzRequest{Action: acl.Read, Delivery: true, Topic: "a/b/c"})
			}
			expect(tt.subscribe)
		})
	}
}

func TestSharedSubscriptionRequests(t *testing.T) {
	for _, tt := range []struct {
		preset, query string
		delivery      bool
		want          string
	}{
		{preset: "", want: `"topic":"jobs"`},
		{preset: EMQX4, want: "topic=jobs"},
		{preset: EMQX5, want: `"topic":"jobs"`},
		{preset: NanoMQ, want: "topic=%24share%2Fworkers%2Fjobs"},
		{preset: VerneMQ, want: `"topic":"$share/workers/jobs"`},
		{preset: GoAuth, want: `"topic":"$share/workers/jobs","acc":4`},
		{preset: GoAuth, delivery: true, want: `"topic":"jobs","acc":1`},
		{preset: GoAuth, query: "?group=${share_group}", want: `"topic":"jobs","acc":4`},
		{preset: GoAuth, query: "?group=${share_group}", want: "/?group=workers "},
	} {
		s, o := newServer(t, reply{403, "", ""}), Options{Preset: tt.preset}
		o.ACL.URL = s.url + tt.query
		_, err := newPermissions(t, o).Authorize(t.Context(), &auth.AuthzRequest{
			Client: connectAs("u", ""), Action: acl.Read, Delivery: tt.delivery, Topic: "jobs", Group: "workers",
		})
		if got := s.take(); len(got) != 1 || !strings.Contains(got[0], tt.want) {
			t.Errorf("%+v: got %q, %v", tt, got, err)
		}
	}
}

// protocols lists the columns of the responses table.
var protocols = []struct{ preset, answer string }{
	{"", AnswerJSON},
	{"", AnswerStatus},
	{EMQX4, ""},
	{NanoMQ, ""},
	{EMQX5, ""},
	{GoAuth, ""},
	{GoAuth, AnswerStatus},
	{GoAuth, AnswerText},
	{GoAuth, AnswerJSON},
	{RabbitMQ, ""},
	{VerneMQ, ""},
}

// responses lists what each response to a login request means in each protocol: A allows, d denies,
// i passes to the next method, and ? tells the client to try again.
//
// Columns: json, status | emqx4, nanomq | emqx5 | go-auth, with status, text, json | rabbitmq |
// vernemq.
var responses = []struct {
	reply
	want string
}{
	{reply{200, "", ""}, "?A AA ? AAdd ? ?"},
	{reply{200, "text/html", "ok"}, "AA AA ? AAAd ? ?"},
	{reply{200, "text/plain", "OK"}, "AA AA ? AAdd ? ?"},
	{reply{200, "text/plain", "welcome"}, "dA AA ? dAdd ? ?"},
	{reply{200, "text/html", "<html>"}, "?A AA ? dAdd ? ?"},
	{reply{200, "", "ignore"}, "ii ii i didd ? i"},
	{reply{200, "", "\ufeff\"Ignore\"\r\n"}, "ii ii i didd ? i"},
	{reply{200, "", "allow"}, "AA AA ? dAdd A ?"},
	{reply{200, "", "Allow administrator"}, "AA AA ? dAdd A ?"},
	{reply{200, "", "allowed? no"}, "dA AA ? dAdd ? ?"},
	{reply{200, "", "deny"}, "dd dd d dddd d d"},
	{reply{200, "", "deny locked out"}, "dd dd d dddd d d"},
	{reply{200, "", "false"}, "dd dd d dddd d d"},
	{reply{200, "", "Wrong password."}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{}`}, "?A AA ? dAdd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow"}`}, "AA AA A dAdd ? ?"},
	{reply{200, "text/html", `{"result":"allow"}`}, "AA AA ? dAdd ? ?"},
	{reply{200, mediaForm, `result=allow&is_superuser=false`}, "AA AA A dAdd ? ?"},
	{reply{200, mediaForm, `result=deny`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"result":"deny"}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"Result":"DENY"}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"result":"ignore"}`}, "ii ii i didd ? i"},
	{reply{200, mediaJSON, `{"result":"ok"}`}, "AA AA ? dAdd ? A"},
	{reply{200, mediaJSON, `{"result":"ok","modifiers":{}}`}, "AA AA ? dAdd ? A"},
	{reply{200, mediaJSON, `{"result":"next"}`}, "ii ii i didd ? i"},
	{reply{200, mediaJSON, `{"result":{"error":"not_allowed"}}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"ok":true,"error":""}`}, "AA AA ? AAdA ? ?"},
	{reply{200, mediaJSON, `{"Ok":true}`}, "AA AA ? AAdA ? ?"},
	{reply{200, mediaJSON, `{"ok":false}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"success":false}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"error":"no such user"}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"result":false}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"result":true}`}, "?A AA ? dAdd ? ?"},

	// An error field denies only if it holds an error, and no other field decides.
	{reply{200, mediaJSON, `{"error":""}`}, "?A AA ? dAdd ? ?"},
	{reply{200, mediaJSON, `{"error":false}`}, "?A AA ? dAdd ? ?"},
	{reply{200, mediaJSON, `{"error":0}`}, "?A AA ? dAdd ? ?"},
	{reply{200, mediaJSON, `{"error":[]}`}, "?A AA ? dAdd ? ?"},
	{reply{200, mediaJSON, `{"error":"locked","Error":null,"ERROR":null}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"result":"ignore","error":"no such user"}`}, "ii ii i didd ? i"},

	// A denial is recognized in a form, and in text that only resembles one.
	{reply{200, mediaForm, `success=false`}, "dd dd d dddd d d"},
	{reply{200, mediaForm, `deny`}, "dd dd d dddd d d"},
	{reply{200, "", `result=deny`}, "dd dd d dddd d d"},
	{reply{200, "", `denied: attempts=3`}, "dd dd d dddd d d"},
	{reply{200, mediaForm, `result=ok`}, "AA AA ? dAdd ? ?"},

	// Contradictory or malformed bodies.
	{reply{200, mediaJSON, `{"result":"allow","ok":false}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"ok":true,"OK":false}`}, "dd dd d dddd d d"},
	{reply{200, mediaJSON, `{"result":"deny","result":"allow"}`}, "?? ?? ? d?dd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow"}{"result":"deny"}`}, "?? ?? ? d?dd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow"`}, "?? ?? ? d?dd ? ?"},
	{reply{200, mediaJSON, `{"result":"maybe"}`}, "?? ?? ? d?dd ? ?"},
	{reply{200, mediaJSON, `{"ok":"false"}`}, "?? ?? ? d?dd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow",1:2}`}, "?? ?? ? d?dd ? ?"},
	{reply{200, mediaForm, `result=allow&result=deny`}, "?? ?? ? d?dd ? ?"},
	{reply{200, mediaForm, `result=allow&acl=%zz`}, "?? ?? ? d?dd ? ?"},

	// Allows that require a feature we do not implement.
	{reply{200, mediaJSON, `{"mountpoint":"tenant-a/"}`}, "?d dd ? dddd ? ?"},
	{reply{200, mediaJSON, `{"result":"ok","modifiers":{"mountpoint":"a"}}`}, "dd dd ? dddd ? d"},
	{reply{200, mediaJSON, `{"result":"allow","clientid_override":"x"}`}, "dd dd d dddd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow","zone_override":"x"}`}, "dd dd d dddd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow","client_attrs":{"tns":"a"}}`}, "dd dd d dddd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow","client_attrs":{"role":"a"}}`}, "AA AA A dAdd ? ?"},
	{reply{200, mediaJSON, `{"result":"ok","mountpoint":""}`}, "AA AA ? dAdd ? A"},
	{reply{200, mediaJSON, `{"result":"ok","topics":["news"]}`}, "AA AA ? dAdd ? A"}, // only a subscription can be rewritten
	{reply{200, mediaJSON, `{"result":"allow","expire_at":1}`}, "dd dd d dAdd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow","expire_at":"tomorrow"}`}, "dd dd d dAdd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow","expire_at":4102444800000}`}, "dd dd d dAdd ? ?"},
	{reply{200, mediaJSON, `{"result":"allow","acl":"all"}`}, "?? AA ? dAdd ? ?"},

	{reply{201, "", "allow"}, "AA dd d dAdd A d"},
	{reply{204, "", ""}, "AA dd A AAdd d d"},
	{reply{302, "", "ok"}, "?? ?? ? ???? ? ?"},
	{reply{400, "", ""}, "?d dd i dddd d d"},
	{reply{401, "", ""}, "dd dd d dddd d d"},
	{reply{403, "", "allow"}, "dd dd d dddd d d"},
	{reply{404, mediaJSON, `{"result":"allow"}`}, "?d dd i dddd d d"},
	{reply{408, "", ""}, "?? ?? ? ???? ? ?"},
	{reply{429, "", ""}, "?? ?? ? ???? ? ?"},
	{reply{500, mediaJSON, `{"result":"allow"}`}, "?? ?? ? ???? ? ?"},
	{reply{200, mediaJSON, `{"result":"allow","x":"` + strings.Repeat("x", maxResponse) + `"}`}, "?? ?? ? ???? ? ?"},
}

func TestResponses(t *testing.T) {
	s := newServer(t, reply{})
	letters := map[auth.Result]byte{auth.Allowed: 'A', auth.HookDenied: 'd', auth.NotKnown: 'i', auth.HookUnavailable: '?'}
	for column, p := range protocols {
		l := newLogin(t, Options{Preset: p.preset, Login: Hook{URL: s.url, Answer: p.answer}})
		for _, tt := range responses {
			s.set("", tt.reply)
			who, result := l.Authenticate(connectAs("u", "s3cret"))
			want := strings.ReplaceAll(tt.want, " ", "")[column]
			if letters[result] != want || (who.Principal == "u") != (result == auth.Allowed) ||
				strings.Contains(fmt.Sprint(who.Err), "s3cret") {
				t.Errorf("%v: %d %.60s: got %c, want %c (%v)", p, tt.status, tt.body, letters[result], want, who.Err)
			}
		}
	}
}

// These are the cases in which authorization responses are decoded differently from login
// responses.
func TestAuthorizationResponses(t *testing.T) {
	s := newServer(t, reply{})
	for _, tt := range []struct {
		preset string
		reply
		allowed bool
	}{
		// a denial, because ignoring the response would leave the decision to the ACL file
		{EMQX5, reply{404, "", ""}, false},
		{RabbitMQ, reply{200, "", "allow nothing"}, false},
		{VerneMQ, reply{200, "", `{"result":"ok","topics":[{"topic":"a/#","qos":1}]}`}, true},
		{VerneMQ, reply{200, "", `{"result":"ok","topics":[{"topic":"a/#","qos":128}]}`}, false},
		{VerneMQ, reply{200, "", `{"result":"ok","topics":[{"topic":"tenant/a/#","qos":1}]}`}, false},
		{VerneMQ, reply{200, "", `{"result":"ok","topics":[{"topic":"a/#","qos":1},{"topic":"b","qos":1}]}`}, false},
		{"", reply{200, "", `{"result":"ok","topics":[{"topic":"a/#","qos":128}]}`}, false},
	} {
		s.set("", tt.reply)
		p := newPermissions(t, Options{Preset: tt.preset, ACL: Hook{URL: s.url}})
		got, _ := p.Authorize(t.Context(), &auth.AuthzRequest{Client: connectAs("u", ""), Action: acl.Read, Topic: "a/#", QoS: 1})
		if got.Allowed != tt.allowed || got.Abstained {
			t.Errorf("%s, %v: %+v", tt.preset, tt.reply, got)
		}
	}
}

func TestPermissionsInAResponse(t *testing.T) {
	end := time.Now().Add(time.Hour).Unix()
	s := newServer(t, reply{200, mediaJSON, fmt.Sprintf(`{"result":"allow","expire_at":%d,"acl":{"pub":["a"]}}`, end)})
	for _, answer := range []string{AnswerJSON, AnswerStatus} {
		who, result := newLogin(t, Options{Login: Hook{URL: s.url, Answer: answer}}).Authenticate(connectAs("u", "p"))
		if result != auth.Allowed || len(who.Rules) != 2 || who.Expires.Unix() != end {
			t.Errorf("%s: %v, %+v", answer, result, who)
		}
	}
	s.set("", reply{200, mediaJSON, `{"result":"ok","ok":true,"is_superuser":true}`})
	for _, preset := range []string{EMQX4, NanoMQ, GoAuth, VerneMQ} {
		who, result := newLogin(t, Options{Preset: preset, Login: Hook{URL: s.url}}).Authenticate(connectAs("u", "p"))
		if result != auth.Allowed || who.Rules != nil {
			t.Errorf("%s has no is_superuser: %v, %+v", preset, result, who)
		}
	}

	// A server that decides by the status may return its own record of the user.
	s.set("", reply{200, mediaJSON, `{"username":"u","is_superuser":true}`})
	who, result := newLogin(t, Options{Login: Hook{URL: s.url, Answer: AnswerStatus}}).Authenticate(connectAs("u", "p"))
	if result != auth.Allowed || who.Rules != nil {
		t.Errorf("a body without a decision: %v, %+v", result, who)
	}
}
