//go:build unix

package main

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// swapSite is a directory with a mosquitto.conf and the database that mosquitto has left.
type swapSite struct {
	t                         *testing.T
	dir, conf, database, addr string
	sample                    []byte
}

// The offsets of two fields in the sample.
const (
	versionOffset  = 22
	shutdownOffset = 39
)

func newSwapSite(t *testing.T, lines ...string) *swapSite {
	t.Parallel()
	dir, port := t.TempDir(), porttest.Port(t)
	sample, err := os.ReadFile("../../internal/ops/transfer/mosquittodb/testdata/2.0.11.db")
	testutil.Must(t, err)
	conf := writeMosquittoConf(t, dir, append(lines, "user root", "persistence true", "persistence_location "+dir,
		"persistence_file site.db", "pid_file "+dir+"/pid", "listener "+port+" 127.0.0.1", "allow_anonymous true")...)
	s := &swapSite{t: t, dir: dir, conf: conf, database: dir + "/site.db", addr: "127.0.0.1:" + port, sample: sample}
	s.save(sample)
	return s
}

func (s *swapSite) save(content []byte) {
	testutil.Must(s.t, os.RemoveAll(s.database))
	testutil.Must(s.t, os.WriteFile(s.database, content, 0o600))
}

func (s *swapSite) edited(offset int, value byte) []byte {
	return slices.Replace(slices.Clone(s.sample), offset, offset+1, value)
}

func (s *swapSite) dataDir() string { return s.dir + "/rocketmqtt-data-site.db" }

func (s *swapSite) command(args ...string) *exec.Cmd {
	return rocketmqtt(s.t, append(args, "-c", s.conf)...)
}

// expect runs a command, and checks its exit status and its output.
func (s *swapSite) expect(code int, want string, args ...string) {
	s.t.Helper()
	out, err := s.command(args...).CombinedOutput()
	if got := exitCode(s.t, err); got != code || !strings.Contains(string(out), want) {
		s.t.Fatalf("%q: exit status %d, want %d with %q:\n%s", args, got, code, want, out)
	}
}

// expectImport starts the broker, and checks that it has the sample's data.
func (s *swapSite) expectImport(args ...string) (log string) {
	s.t.Helper()
	log, stop := serveUntilReady(s.t, s.command(append([]string{"serve"}, args...)...))
	defer stop(syscall.SIGKILL)
	c := mqtttest.Connect(s.t, s.addr, mqtttest.Hello("valve", mqtttest.Persistent))
	c.ReceiveMessage("/all", "hello", 1)
	c.Subscribe("fleet/7/state", 1)
	c.ReceiveMessage("fleet/7/state", "idle", 1)
	return log
}

func TestSwapImportsOnce(t *testing.T) {
	s := newSwapSite(t)
	s.expect(exitOK, "", "check")
	s.expect(exitFailed, "holds no", "export", "-")
	s.expectImport("--set", "flushDiskType=ASYNC_FLUSH")
	if now, _ := os.ReadFile(s.database); !bytes.Equal(now, s.sample) {
		t.Error("the database has changed")
	}

	log, stop := serveUntilReady(t, s.command("serve"))
	if strings.Contains(log, "mosquitto's database") || strings.Contains(log, "has changed") {
		t.Errorf("the second start logs:\n%s", log)
	}

	// A mosquitto in another container saves its database when it stops.
	testutil.Must(t, os.Chtimes(s.database, time.Time{}, time.Now().Add(time.Minute)))
	if out, _ := s.command("status").CombinedOutput(); !strings.Contains(string(out), "has changed since the store imported it") {
		t.Errorf("status says:\n%s", out)
	}
	s.expect(exitOK, "has changed since the store imported it", "check")

	stop(syscall.SIGTERM)
	testutil.Must(t, os.Rename(s.dataDir(), s.dir+"/old")) // the remedy
	s.expectImport()
}

func TestSwapWithOtherDataDir(t *testing.T) {
	newSwapSite(t).expectImport("--data-dir", t.TempDir())
}

func TestSwapWithSavedTranslation(t *testing.T) {
	s := newSwapSite(t)
	s.expect(exitOK, "", "check", "--save", s.dir+"/saved")
	s.conf = s.dir + "/saved"
	s.expectImport()
}

func TestSwapAfterCrashOfMosquitto(t *testing.T) {
	s := newSwapSite(t)
	s.save(s.edited(shutdownOffset, 0))
	testutil.Must(t, os.Chtimes(s.database, time.Time{}, time.Now().Add(-2*time.Hour)))
	testutil.Must(t, os.WriteFile(s.database+".new", s.sample[:100], 0o600))
	// Another program has the ID of the process by now.
	testutil.Must(t, os.WriteFile(s.dir+"/pid", []byte(strconv.Itoa(os.Getpid())), 0o600))
	if log := s.expectImport(); !strings.Contains(log, `age=2h0m`) || !strings.Contains(log, "wrote it while running") {
		t.Errorf("the log is:\n%s", log)
	}
}

func TestSwapWaitsForMosquitto(t *testing.T) {
	s := newSwapSite(t)
	const refusal = "mosquitto seems to be running"
	mosquitto, err := net.Listen("tcp", s.addr)
	testutil.Must(t, err)
	s.expect(exitFailed, refusal, "serve")
	s.expect(exitFailed, refusal, "import", s.database)
	_, port, _ := net.SplitHostPort(s.addr)
	otherPort := "--set=listener." + port + ".port=" + porttest.Port(t)
	s.expect(exitFailed, refusal, "serve", otherPort)
	_, stop := serveUntilReady(t, s.command("serve", otherPort, "--set", "persistence=false"))
	stop(syscall.SIGTERM)
	testutil.Must(t, os.Remove(s.database)) // as before its first autosave
	s.expect(exitFailed, refusal, "serve")
	testutil.Must(t, mosquitto.Close())

	if runtime.GOOS == "linux" { // it has no listeners while it loads its database
		testutil.Must(t, os.Symlink("/bin/sh", s.dir+"/mosquitto"))
		loading := exec.Command(s.dir+"/mosquitto", "-c", "read line")
		input, err := loading.StdinPipe()
		testutil.Must(t, err)
		testutil.Must(t, loading.Start())
		testutil.Must(t, os.WriteFile(s.dir+"/pid", []byte(strconv.Itoa(loading.Process.Pid)), 0o600))
		s.expect(exitFailed, refusal, "serve")
		_, _ = input.Close(), loading.Wait()
	}
	s.save(s.sample)
	s.expectImport()
}

func TestSwapRepeatsAfterFailure(t *testing.T) {
	s := newSwapSite(t)
	s.save(s.sample[:len(s.sample)-3])
	s.expect(exitFailed, "it is truncated", "serve")
	s.save(s.edited(versionOffset, 7))
	s.expect(exitFailed, "database version 7", "serve")
	testutil.Must(t, os.Remove(s.database))
	testutil.Must(t, os.Symlink(s.database, s.database)) // even root cannot read it
	s.expect(exitFailed, "read the file", "serve")

	s.save(s.sample)
	s.expect(exitFailed, "the next start imports it again", "serve", "--set", "diskReserve=1000000GB")
	if _, err := os.Stat(s.dataDir() + "/log"); err == nil {
		t.Error("the unfinished store still takes up space")
	}

	// The operator goes back to mosquitto after a start that has failed for another reason.
	s.save(nil)
	s.expect(exitFailed, "listen for", "serve", "--set", "listener.more.socket="+s.conf, "--set", "listener.more.login=anonymous")
	s.save(s.sample)
	s.expectImport()
}

func TestSwapWithEmptyDatabase(t *testing.T) {
	s := newSwapSite(t)
	s.save(nil)
	log, stop := serveUntilReady(t, s.command("serve"))
	stop(syscall.SIGTERM)
	if !strings.Contains(log, "the file is empty") {
		t.Errorf("the log is:\n%s", log)
	}
}

// Opening a named pipe blocks, so it stands in for a database whose import takes long.
func TestSwapIsKilled(t *testing.T) {
	s := newSwapSite(t)
	testutil.Must(t, os.Remove(s.database))
	testutil.Must(t, syscall.Mkfifo(s.database, 0o600))
	socket := filepath.Join(t.TempDir(), "notify")
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	testutil.Must(t, err)
	defer func() { _ = systemd.Close() }()
	testutil.Must(t, systemd.SetReadDeadline(time.Now().Add(testutil.Timeout)))
	broker := s.command("serve")
	broker.Env = append(broker.Env, "NOTIFY_SOCKET="+socket)
	testutil.Must(t, broker.Start())

	state := make([]byte, 100)
	if n, err := systemd.Read(state); !strings.HasPrefix(string(state[:n]), "EXTEND_TIMEOUT_USEC=") {
		t.Fatalf("systemd got %q, %v", state[:n], err)
	}
	conn, err := net.Dial("tcp", s.addr) // as a health check does
	testutil.Must(t, err)
	testutil.Must(t, conn.Close())
	if out, _ := s.command("status").CombinedOutput(); !strings.Contains(string(out), "import mosquitto's database") {
		t.Errorf("status says:\n%s", out)
	}
	_, _ = broker.Process.Kill(), broker.Wait()

	s.expect(exitFailed, "has not finished", "export", "-")
	s.expect(exitFailed, "has not finished", "backup", s.dir+"/backup.tar")
	s.save(s.sample)
	s.expectImport()
}

// An import never replaces anything, so the data of an unfinished one must not stay.
func TestSwapDiscardsUnfinishedImport(t *testing.T) {
	s := newSwapSite(t)
	s.save(bytes.ReplaceAll(s.sample, []byte("idle"), []byte("gone")))
	s.expect(exitOK, "imported 3 sessions", "import", s.database)
	testutil.Must(t, os.WriteFile(s.dataDir()+"/mosquitto.importing", nil, 0o600))
	s.save(s.sample)
	s.expectImport()
}

func TestSwapAfterImportOfAnotherFile(t *testing.T) {
	s := newSwapSite(t)
	const headerAndConfig = 47
	testutil.Must(t, os.WriteFile(s.dir+"/other.db", s.sample[:headerAndConfig], 0o600))
	s.expect(exitOK, "imported 0 sessions", "import", s.dir+"/other.db")
	s.expectImport()
}

// The remote broker has queued its commands for an ID with the host name of mosquitto's container.
func TestSwapKeepsBridgeID(t *testing.T) {
	s := newSwapSite(t, "connection up", "address "+porttest.Addr(t), "topic cmd/# in 1")
	const client = "local.old-host.up"
	chunk := append([]byte{0, 0, 0, 6, 0, 0, 0, 24 + byte(len(client))}, make([]byte, 24)...)
	chunk[8+15] = byte(len(client))
	s.save(slices.Concat(s.sample, chunk, []byte(client)))
	broker := s.command("serve")
	broker.Env = append(broker.Env, "KUBERNETES_SERVICE_HOST=127.0.0.1")
	_, stop := serveUntilReady(t, broker)
	defer stop(syscall.SIGTERM)
	testutil.Eventually(t, "the bridge has mosquitto's ID", func() bool {
		out, _ := s.command("bridges", "--json").CombinedOutput()
		return strings.Contains(string(out), `"old-host.up"`)
	})
}
