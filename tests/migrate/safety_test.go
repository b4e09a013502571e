package migrate_test

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	sampleExport = "../../internal/ops/transfer/exportfile/testdata/v1.jsonl"
	sampleDB     = "../../internal/ops/transfer/mosquittodb/testdata/2.0.11.db"
)

type fileWriter = exportfile.Writer[int]

// writeExport returns the name of an export with the records that write writes.
func writeExport(t *testing.T, write func(w *fileWriter)) string {
	t.Helper()
	var b bytes.Buffer
	w := exportfile.NewWriter[int](&b, exportfile.Header{ID: t.Name()})
	write(w)
	testutil.Must(t, w.Finish())
	return writeFile(t, b.Bytes())
}

func writeFile(t *testing.T, b []byte) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	testutil.Must(t, os.WriteFile(name, b, 0o600))
	return name
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	testutil.Must(t, err)
	return b
}

// addSession writes a session that subscribes to a topic and has the given messages pending.
func addSession(w *fileWriter, s exportfile.Session, name string, messages int, payload func(i int) string) {
	s.Expiry, s.Subscriptions = 3600, []exportfile.Subscription{{Filter: name, QoS: 1}}
	_ = w.Write(exportfile.Record{Session: &s})
	for i := range messages {
		_ = w.WritePending(exportfile.Pending{QoS: 1}, i, func() (exportfile.Content, error) {
			return exportfile.Content{Topic: name, Payload: []byte(payload(i))}, nil
		})
	}
}

func number(i int) string { return fmt.Sprint(i) }

// writeBacklogs returns an export in which reader-0, reader-1 and so on have the same backlog.
func writeBacklogs(t *testing.T, name string, sessions, messages int) string {
	return writeExport(t, func(w *fileWriter) {
		for i := range sessions {
			addSession(w, exportfile.Session{Client: fmt.Sprint("reader-", i)}, name, messages, number)
		}
	})
}

// TestSampleOfVersion1 imports the committed sample, which has every kind of record and field, and
// expects an export to reproduce it. The sample does not say that its broker was stopped, so the
// packet IDs of its publishers are released.
func TestSampleOfVersion1(t *testing.T) {
	t.Parallel()
	to := standalone(t, "maxSessionExpiry=never")
	run(t, to, "import", sampleExport)
	records := func(file string) []string {
		lines := strings.Split(string(readFile(t, file)), "\n")
		return slices.DeleteFunc(lines[1:len(lines)-2], func(l string) bool { return strings.HasPrefix(l, `{"leftOut"`) })
	}
	want := records(sampleExport)
	for i := range want {
		want[i] = strings.Replace(want[i], `,"received":[17]`, "", 1)
	}
	if got := records(export(t, to)); !slices.Equal(got, want) {
		t.Fatalf("exported\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestInvalidInputChangesNothing(t *testing.T) {
	t.Parallel()
	export, db := readFile(t, sampleExport), readFile(t, sampleDB)
	running, _ := startStandalone(t)
	for want, input := range map[string][]byte{
		"is empty":                nil,
		"is truncated at line":    export[:len(export)-20],
		"checksum does not match": bytes.Replace(export, []byte("pump-7"), []byte("pump-8"), 1),
		"format version 3":        bytes.Replace(export, []byte(`"version":1`), []byte(`"version":3`), 1),
		"is truncated after":      db[:len(db)-3],
		"seems to be incomplete":  db[:len(db)-16],
		"is not an export":        []byte("SQLite format 3\x00"),
		"users import":            []byte("username,password\npump,secret\n"),
		"not a valid dynamic":     []byte(`{"clients": [{"username": "a"`),
	} {
		stopped := standalone(t)
		for _, on := range []broker.Options{stopped, running} {
			cmd := command(t, on, "import", "-")
			cmd.Stdin, cmd.Dir = bytes.NewReader(input), stopped.Dir
			if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), want) {
				t.Errorf("want status 1 and %q, got %v: %s", want, cmd.ProcessState, out)
			}
		}
		if left, err := os.ReadDir(stopped.Dir); err != nil || len(left) > 0 {
			t.Errorf("%s: the import created %v (%v)", want, left, err)
		}
	}
	// The command checks a file before it sends it, but the API has to do so too.
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(running.Dir, "api.sock"))
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
		"http://localhost/api/v1/import", bytes.NewReader(export[:len(export)-1]))
	testutil.Must(t, err)
	resp, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(req)
	testutil.Must(t, err)
	testutil.Must(t, resp.Body.Close())
	if resp.StatusCode != http.StatusBadRequest {
		t.Errorf("the API answered a truncated export with %s", resp.Status)
	}
	if r := run(t, running, "export", os.DevNull); r.Sessions+r.Retained > 0 {
		t.Fatalf("the running node has %+v", r)
	}
}

// TestInterruptedImport kills imports at different stages, and then lets one finish.
func TestInterruptedImport(t *testing.T) {
	t.Parallel()
	sessions := testutil.Size(t, 400, 10_000)
	to, file := standalone(t), writeBacklogs(t, "a/b", sessions, 5)
	for _, done := range []int{1, sessions / 3, sessions * 2 / 3} {
		cmd := command(t, to, "import", file)
		testutil.Must(t, cmd.Start())
		testutil.Eventually(t, "the journal grows", func() bool { return sizeOf(filepath.Join(to.Dir, "imports")) >= int64(8*done) })
		_ = cmd.Process.Kill() // it may have finished
		_ = cmd.Wait()
	}
	// A session that was committed just before a kill is missing from the journal, and is left out.
	run(t, to, "import", file)
	if r := run(t, to, "export", os.DevNull); r.Sessions != int64(sessions) || r.Pending != int64(5*sessions) || len(r.LeftOut) > 0 {
		t.Fatalf("the store has %+v", r)
	}
}

func sizeOf(dir string) (total int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil
		}
		if info, err := d.Info(); err == nil {
			total += info.Size()
		}
		return nil
	})
	return total
}

func TestRepeatedImportChangesNothingThatWasUsed(t *testing.T) {
	onStores(t, func(t *testing.T, start start) {
		name := newFleet(0, 0).first + "/a"
		file := writeExport(t, func(w *fileWriter) {
			for _, id := range []string{"resumed", "ended", "existing", "connected"} {
				addSession(w, exportfile.Session{Client: id}, name, 1, number)
			}
			addSession(w, exportfile.Session{Client: "expired", Expires: time.Unix(1, 0)}, name, 1, number)
			for _, level := range []string{"/deleted", "/newer"} {
				_ = w.Write(exportfile.Record{
					Retained: &exportfile.Retained{Content: exportfile.Content{Topic: name + level, Payload: []byte("old")}},
				})
			}
		})
		to, addrs := start(t)
		subscribeAndLeave(t, addrs[0], "existing", name)
		connected, pub := connect(t, addrs[0], "connected", mqtttest.Persistent), publisher(t, addrs[0])
		pub.PublishRetained(name+"/newer", "newer", 1)
		var leftOut []string
		for _, l := range run(t, to, "import", file).LeftOut {
			leftOut = append(leftOut, l.Names...)
		}
		slices.Sort(leftOut)
		if !slices.Equal(leftOut, []string{"connected", "existing", "expired", name + "/newer"}) {
			t.Fatalf("left out %v", leftOut)
		}
		connected.Ping()
		c := resume(t, addrs[0], "resumed")
		c.ReceiveMessage(name, "0", 1)
		c.Disconnect()
		connect(t, addrs[0], "ended").Disconnect()
		pub.PublishRetained(name+"/deleted", "", 1)

		if r := run(t, to, "import", file); r.Sessions+r.Retained != 0 || r.Repeated != 3 {
			t.Fatalf("the second import: %+v", r)
		}
		if r := run(t, to, "export", os.DevNull); r.Sessions != 3 || r.Pending != 0 || r.Retained != 1 {
			t.Fatalf("the store has %+v", r)
		}
		if r := run(t, to, "import", "--again", file); r.Sessions != 1 || r.Retained != 1 {
			t.Fatalf("with --again: %+v", r)
		}
	})
}

func TestOwners(t *testing.T) {
	t.Parallel()
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	file := writeExport(t, func(w *fileWriter) {
		addSession(w, exportfile.Session{Client: "known", User: "ann"}, "a", 1, number)
		addSession(w, exportfile.Session{Client: "unknown", AnyUser: true}, "a", 1, number)
		addSession(w, exportfile.Session{Client: "denied", User: "bob"}, "a", 1, number)
	})
	to := standalone(t, "passwordFile="+writeFile(t, []byte("ann:"+hash+"\nbob:"+hash+"\n")), "bindAddress=127.0.0.1",
		"aclFile="+writeFile(t, []byte("user ann\ntopic a\nuser bob\ntopic b\n")))
	importAll(t, to, file)
	if r := run(t, to, "export", filepath.Join(t.TempDir(), "export")); r.Pending != 2 {
		t.Errorf("the stopped broker exports %d pending messages, but bob may not read the third", r.Pending)
	}
	addr := broker.Start(t, to).TCP
	for _, id := range []string{"known", "unknown"} {
		c := resume(t, addr, id, asUser("ann", "secret"))
		c.ExpectMessage("a", "0", 1)
		c.Disconnect()
		_, _, err := mqtttest.Open(addr, mqtttest.Hello(id, mqtttest.Persistent, asUser("bob", "secret")))
		if !mqtttest.IsRefused(err, mqtt.NotAuthorized) {
			t.Fatalf("bob got %v for the session %s of ann", err, id)
		}
	}
	c := resume(t, addr, "denied", asUser("bob", "secret"))
	c.Subscribe("b", 1)
	finish(c, connect(t, addr, "publisher", asUser("bob", "secret")), "b")

	// Without authentication, user names mean nothing.
	open, addrs := startStandalone(t)
	importAll(t, open, file)
	resume(t, addrs[0], "known", asUser("ann", "anything")).ReceiveMessage("a", "0", 1)
}

// TestSharedMessageIsStoredOnce also checks that the embedded store keeps the message when it
// deletes the segment.
func TestSharedMessageIsStoredOnce(t *testing.T) {
	t.Parallel()
	firmware := strings.Repeat("f", 100<<10)
	to := standalone(t, "maxPacketSizeInByte=200KB", "segmentSize=1MB", "retentionBytes=3MB")
	importAll(t, to, writeExport(t, func(w *fileWriter) {
		for i := range 200 {
			addSession(w, exportfile.Session{Client: fmt.Sprint("reader-", i)}, "firmware", 1, func(int) string { return firmware })
		}
	}))
	if size := sizeOf(to.Dir); size > 10*int64(len(firmware)) {
		t.Fatalf("the store has %d bytes", size)
	}
	segments, err := filepath.Glob(filepath.Join(to.Dir, "log", "0*"))
	if err != nil || len(segments) == 0 {
		t.Fatalf("found the segments %v: %v", segments, err)
	}
	addr := broker.Start(t, to).TCP
	pub := publisher(t, addr)
	for range 60 {
		pub.Publish("other", firmware, 1)
	}
	testutil.Eventually(t, "the first segment is deleted", func() bool {
		_, err := os.Stat(segments[0])
		return err != nil
	})
	resume(t, addr, "reader-199").ReceiveMessage("firmware", firmware, 1)
}
