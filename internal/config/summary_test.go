package config

import (
	"strings"
	"testing"
)

func TestSummarySaysWhoGetsIn(t *testing.T) {
	for _, tt := range []struct{ set, want, absent string }{
		{"", "from this machine only\n      User names and passwords are ignored", "per node"},
		{"", "Console and API on port 9091 (localhost): anyone who can reach it may use all topics", ""},
		{"", "Web pages may connect from localhost,127.0.0.1,::1", ""},
		{"passwordFile=p", "Any web page may connect", "Console"},
		{"passwordFile=p allowAnonymous=true", "anonymous only if it sends no user name", ""},
		{"passwordFile=p allowAnonymous=true", "The limits per user do not apply to anonymous clients", ""},
		{"listener.a.port=1 listener.a.login=anonymous listener.a.trustUsername=true", "any user's permissions", ""},
		{"enableTlsServer=true sslCaCertFile=ca sslCrlFile=crl certificateUser=dns", "1883  MQTT            all interfaces   nobody", ""},
		{"enableTlsServer=true sslCaCertFile=ca sslCrlFile=crl certificateUser=dns", "from a CA in ca is valid, unless crl revokes it", ""},
		{"passwordFile=p bindClientId=equal", "The client ID must be the user name.", "anonymous"},
		{"requiredClientIdPrefix=a-", `Every client ID must begin with "a-"`, ""},
		{"listener.a.socket=s listener.a.maxConn=3", "mode 0660.\n      Connections: at most 3.", "QoS"},
		{"jwtKeyFile=k aclFile=a mqttWsLogin=anonymous", "Exception on listener tcp: the claims acl and is_superuser", "httpLoginUrl"},
		{"httpLoginUrl=https://h aclFile=a", "Exception: the fields acl and is_superuser", "superusers"},
		{"httpLoginUrl=https://h httpPreset=go-auth httpSuperuserUrl=https://h", "the superusers of httpSuperuserUrl", "is_superuser"},
		{"aclFile=a bridge.b.address=h bridge.b.topics=#", "permissions do not apply to this broker's bridges", "webhooks"},
		{"NAMESRV_ADDR=h:1", "These limits count per node", ""},
		{"NAMESRV_ADDR=h:1", "Persistent sessions: 1000000, in the whole cluster", ""},
		{"NAMESRV_ADDR=h:1 passwordFile=p", "CPU time and RocketMQ's disk are not divided", "anonymous"},
		{"allowAnonymous=true", "Persistent sessions", "80%"},
	} {
		_, r := mustLoad(t, Options{Set: strings.Fields(tt.set)})
		got := strings.Join(append(r.Access, r.Limits...), "\n")
		if !strings.Contains(got, tt.want) || (tt.absent != "" && strings.Contains(got, tt.absent)) {
			t.Errorf("%s: want %q without %q in:\n%s", tt.set, tt.want, tt.absent, got)
		}
	}
}
