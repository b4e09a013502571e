package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// restorable is a standalone node on the real disk, because a restore cannot use another.
type restorable struct {
	*simulated
	dir     string
	archive bytes.Buffer
}

// startRestorable starts a node whose users have the password "first".
func startRestorable(t *testing.T, names ...string) *restorable {
	r := &restorable{simulated: &simulated{t: t}, dir: t.TempDir()}
	r.start()
	for _, name := range names {
		r.setPassword(name, "first", 0)
	}
	return r
}

func (r *restorable) start() {
	cfg := nodetest.Config(r.t, r.dir, "login=users,anonymous", "delayedPublish=true", "maxSessionExpiry=never")
	r.harness = nodetest.Start(r.t, cfg, nodetest.Options{})
}

func (r *restorable) backUp() { testutil.Must(r.t, r.admin().Backup(r.t.Context(), &r.archive)) }

// restore replaces the directory of the stopped node.
func (r *restorable) restore() {
	archive, err := backup.NewReader(bytes.NewReader(r.archive.Bytes()))
	testutil.Must(r.t, err)
	_, _, err = node.Restore(archive, r.dir, true, time.Now)
	testutil.Must(r.t, err)
	time.Sleep(time.Second) // the next restore needs another name for the replaced files
}

func (r *restorable) setPassword(name, password string, keepOld time.Duration) {
	_, err := r.admin().SetUsers(r.t.Context(), []users.Change{{Name: name, Password: password, KeepOld: keepOld}})
	testutil.Must(r.t, err)
}

func (r *restorable) deleteUsers(names ...string) {
	_, err := r.admin().DeleteUsers(r.t.Context(), names)
	testutil.Must(r.t, err)
}

func (r *restorable) addBan(b admin.NewBan) {
	_, err := r.admin().Ban(r.t.Context(), b)
	testutil.Must(r.t, err)
}

// expectLogin connects with the user's name as the client ID, and reports whether it has a session.
func (r *restorable) expectLogin(name, password string, want mqtt.ReasonCode) (hasSession bool) {
	r.t.Helper()
	c := r.Dial(mqtt.V5)
	c.MustSend(mqtttest.Hello(name, withPassword(name, password), mqtttest.Persistent))
	ack := mqtttest.Expect[mqtt.Connack](c)
	if ack.Code != want {
		r.t.Errorf("%s with the password %q got %v, want %v", name, password, ack.Code, want)
	}
	_ = c.Close()
	return ack.SessionPresent
}

func TestRestoreKeepsRevocations(t *testing.T) {
	for name, restore := range map[string]func(*restorable){
		"once":  (*restorable).restore,
		"twice": func(r *restorable) { r.restore(); r.restore() },
		"without the old log": func(r *restorable) {
			testutil.Must(r.t, os.RemoveAll(filepath.Join(r.dir, local.LogDir)))
			r.restore()
		},
		"and a backup of the result": func(r *restorable) {
			r.restore()
			r.archive.Reset()
			testutil.Must(r.t, node.BackUpStopped(&r.archive, nodetest.Config(r.t, r.dir)))
			r.dir = r.t.TempDir()
			r.restore()
		},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			r := startRestorable(t, "kept", "deleted", "again", "reset", "rotated", "banned", "id", "paused", "lifted")
			for _, name := range []string{"kept", "again", "reset"} {
				r.expectLogin(name, "first", mqtt.Success)
			}
			r.addBan(admin.NewBan{Kind: "user", Value: "lifted"})
			r.backUp()

			r.deleteUsers("deleted", "again")
			for _, name := range []string{"again", "reset", "added"} {
				r.setPassword(name, "second", 0)
			}
			r.setPassword("rotated", "second", time.Minute)
			r.addBan(admin.NewBan{Kind: "user", Value: "banned"})
			r.addBan(admin.NewBan{Kind: "client", Value: "id"})
			r.addBan(admin.NewBan{Kind: "address", Value: "192.0.2.0/24"})
			r.addBan(admin.NewBan{Kind: "user", Value: "paused", Duration: time.Minute})
			testutil.Must(t, r.admin().LiftBan(t.Context(), "user", "lifted"))
			r.Stop()
			restore(r)
			r.start()

			for _, name := range []string{"deleted", "again", "reset"} {
				r.expectLogin(name, "first", mqtt.BadUserNameOrPassword)
			}
			for _, name := range []string{"banned", "id", "paused"} {
				r.expectLogin(name, "first", mqtt.Banned)
			}
			if r.admin().BanOf("address", "192.0.2.0/24") == nil {
				t.Error("the network is no longer banned")
			}
			r.expectLogin("lifted", "first", mqtt.Success)
			r.expectLogin("added", "second", mqtt.Success)
			if !r.expectLogin("kept", "first", mqtt.Success) || !r.expectLogin("reset", "second", mqtt.Success) {
				t.Error("a user that was not deleted has lost its session")
			}
			if r.expectLogin("again", "second", mqtt.Success) {
				t.Error("a name that was enrolled again has its former holder's session")
			}

			r.expectLogin("rotated", "first", mqtt.Success)
			time.Sleep(time.Minute)
			r.Stop()
			r.start()
			r.expectLogin("rotated", "first", mqtt.BadUserNameOrPassword)
			r.expectLogin("paused", "first", mqtt.Success)
			if !r.expectLogin("again", "second", mqtt.Success) {
				t.Error("the next startup has removed the new holder's session")
			}
		})
	}
}

// The age of such a backup does not count as downtime, so its store time is weeks behind.
func TestRestoreOfAnOldBackupRevivesNoPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRestorable(t, "before", "after", "paused")
		r.setPassword("before", "second", time.Hour)
		r.backUp()
		r.setPassword("after", "second", time.Hour)
		for range 2 {
			r.Stop()
			time.Sleep(20 * 24 * time.Hour)
			r.start()
		}
		r.addBan(admin.NewBan{Kind: "user", Value: "paused", Duration: time.Minute})
		r.Stop()
		r.restore()
		r.start()

		r.expectLogin("before", "first", mqtt.BadUserNameOrPassword)
		r.expectLogin("after", "first", mqtt.BadUserNameOrPassword)
		r.expectLogin("paused", "first", mqtt.Banned)
		time.Sleep(time.Minute)
		r.expectLogin("paused", "first", mqtt.Success)
	})
}

func TestRestorePublishesNothingForRevokedUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := []string{"deleted", "purged", "kept"}
		r := startRestorable(t, names...)
		for _, name := range names {
			c := r.Connect(name, withPassword(name, "first"), func(p *mqtt.Connect) {
				p.HasWill, p.Will = true, mqtt.Will{Topic: []byte("t/will"), Payload: []byte(name), QoS: 1}
			})
			c.Publish("$delayed/600/t/delayed", name, 1)
			if name != "deleted" { // a deletion leaves retained messages alone
				c.PublishRetained("t/"+name, name, 1)
			}
		}
		r.backUp()
		r.deleteUsers("deleted")
		r.addBan(admin.NewBan{Kind: "user", Value: "purged", Purge: true})
		r.Stop()
		r.restore()
		r.start()

		app := r.Connect("app", noKeepAlive)
		app.Subscribe("t/#", 1)
		time.Sleep(11 * time.Minute)
		for _, topic := range []string{"t/kept", "t/will", "t/delayed"} {
			app.ReceiveMessage(topic, "kept", 1)
		}
		expectSilence(t, app, time.Minute)
	})
}
