package e2e

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Changes to aclFile apply to connected clients. An invalid file is ignored, and the log reports
// the invalid line.
func TestACLFileChanges(t *testing.T) {
	file := filepath.Join(t.TempDir(), "acl.conf")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("topic readwrite a/#\n")
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"aclFile=" + file}})
	c := connectAs(t, b.TCP, &mqtt.Connect{ClientID: []byte("c")})
	publish := func() mqtt.ReasonCode {
		t.Helper()
		if err := c.Send(&mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte("a/b")}); err != nil {
			t.Fatal(err)
		}
		p, err := c.Read(testutil.Timeout)
		ack, ok := p.(*mqtt.Ack)
		if err != nil || !ok {
			t.Fatalf("%+v, %v; want PUBACK", p, err)
		}
		return ack.Code
	}
	if code := publish(); code != mqtt.Success {
		t.Fatalf("an allowed publish returned %v", code)
	}
	write("topic readwrite a/#\ntopic\n")
	testutil.Eventually(t, "the broker logs the invalid line", func() bool {
		return strings.Contains(b.Log(), "acl.conf:2: missing topic filter")
	})
	if code := publish(); code != mqtt.Success {
		t.Fatalf("after the file became invalid, an allowed publish returned %v", code)
	}
	write("topic read a/#\n")
	testutil.Eventually(t, "the permission is revoked", func() bool { return publish() == mqtt.NotAuthorized })
	write("topic readwrite a/#\n")
	testutil.Eventually(t, "the permission is restored", func() bool { return publish() == mqtt.Success })
}

// An HTTP server authorizes client actions. An action is refused if the server denies it or is
// unavailable. A slow authorization request does not block other clients.
func TestHTTPPermissions(t *testing.T) {
	asked, release := make(chan struct{}, 1), make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q struct{ ClientID, Action, Topic string }
		if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		if q.Topic == "slow" {
			asked <- struct{}{}
			<-release
		}
		result := "deny"
		if q.Topic == q.ClientID || q.Topic == "slow" || q.Action == "subscribe" {
			result = "allow"
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"result": result})
	}))
	defer s.Close()
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"httpAclUrl=" + s.URL, "httpAclCache=0"}})
	publish := func(id, name string) mqtt.ReasonCode {
		t.Helper()
		c := connectAs(t, b.TCP, &mqtt.Connect{ClientID: []byte(id)})
		if err := c.Send(&mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte(name)}); err != nil {
			t.Fatal(err)
		}
		p, err := c.Read(testutil.Timeout)
		ack, ok := p.(*mqtt.Ack)
		if err != nil || !ok {
			t.Fatalf("%+v, %v; want PUBACK", p, err)
		}
		return ack.Code
	}
	if own, other := publish("pump", "pump"), publish("pump", "valve"); own != mqtt.Success || other != mqtt.NotAuthorized {
		t.Errorf("publishing to the client's own topic returned %v, and to another topic %v", own, other)
	}
	slow := connectAs(t, b.TCP, &mqtt.Connect{ClientID: []byte("slow")})
	if err := slow.Send(&mqtt.Publish{Topic: []byte("slow")}); err != nil {
		t.Fatal(err)
	}
	<-asked
	if code := publish("valve", "valve"); code != mqtt.Success {
		t.Errorf("while another client waits for the server, a publish returned %v", code)
	}
	close(release)
	s.Close()
	if code := publish("pump", "pump"); code != mqtt.ImplementationSpecific {
		t.Errorf("with the server down, a publish returned %v", code)
	}
	testutil.Eventually(t, "the broker logs that the server is unavailable",
		func() bool { return strings.Contains(b.Log(), `reason="the authorization server is unavailable"`) })
}
