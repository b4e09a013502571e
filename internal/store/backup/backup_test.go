package backup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t testing.TB, dir string) *local.Store {
	t.Helper()
	s, err := local.Open(local.Options{Dir: dir, DiskReserve: -1, NoSync: true})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	return s
}

// sample returns a running store with one retained message and some other files, and its archive.
func sample(t testing.TB) (s *local.Store, dir string, archive []byte) {
	t.Helper()
	dir = t.TempDir()
	s, done := open(t, dir), store.NewWaiter()
	s.Append(&store.Message{Topic: "a", QoS: 1, Retain: true, Payload: []byte("on")}, done, 0)
	testutil.Must(t, done.Wait())
	for _, name := range []string{"bans.jsonl", "notes/größe.txt", "rocketmq/derived", "replaced-1/old", "bad\nname"} {
		testutil.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		testutil.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600))
	}
	var b bytes.Buffer
	testutil.Must(t, WriteRunning(&b, s, dir, "test"))
	return s, dir, b.Bytes()
}

func restore(archive []byte, dir string, replace bool) (string, error) {
	r, err := NewReader(bytes.NewReader(archive))
	if err != nil {
		return "", err
	}
	return r.Restore(dir, replace)
}

func verify(archive io.Reader) error {
	r, err := NewReader(archive)
	if err != nil {
		return err
	}
	return r.Verify()
}

// tree returns every entry under dir, with the contents of the files.
func tree(t testing.TB, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	testutil.Must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !d.IsDir() {
			content, err = os.ReadFile(filepath.Join(dir, name))
		}
		all[name] = string(content)
		return err
	}))
	return all
}

func TestRoundTrip(t *testing.T) {
	s, source, running := sample(t)
	if err := WriteStopped(io.Discard, source, "test"); !errors.Is(err, ErrInUse) {
		t.Errorf("reading a directory that is in use returned %v", err)
	}
	testutil.Must(t, s.Close())
	before := tree(t, source)
	var stopped bytes.Buffer
	zipped := gzip.NewWriter(&stopped)
	testutil.Must(t, errors.Join(WriteStopped(zipped, source, "test"), zipped.Close()))
	if !maps.Equal(before, tree(t, source)) {
		t.Error("the backup changed a stopped directory")
	}
	for _, archive := range [][]byte{running, stopped.Bytes()} {
		r, err := NewReader(bytes.NewReader(archive))
		testutil.Must(t, err)
		if m := r.Manifest; m.Retained != 1 || m.Version != "test" || len(m.Skipped) != 1 {
			t.Errorf("the manifest is %+v", m)
		}
		dir := filepath.Join(t.TempDir(), "new", "data")
		_, err = r.Restore(dir, false)
		testutil.Must(t, err)
		files := tree(t, dir)
		for name, want := range map[string]bool{
			"bans.jsonl": true, "notes/größe.txt": true, "rocketmq": false, "replaced-1": false, "index": false, stagingDir: false,
		} {
			if content, found := files[name]; found != want || (found && content != name) {
				t.Errorf("%s: restored is %t, with the content %q", name, found, content)
			}
		}
		if recs, _, err := open(t, dir).FindRetained("a", "", nil, 1); err != nil || len(recs) != 1 || string(recs[0].Payload) != "on" {
			t.Errorf("the retained messages are %v, %v", recs, err)
		}
	}
}

func TestAfterRestore(t *testing.T) {
	_, _, archive := sample(t)
	first, dir := t.TempDir(), t.TempDir()
	_, err := restore(archive, first, false)
	var marked bytes.Buffer
	testutil.Must(t, errors.Join(err, WriteStopped(&marked, first, "test")))
	_, err = restore(marked.Bytes(), dir, false)
	testutil.Must(t, err)
	calls := 0
	for _, result := range []error{io.EOF, nil, nil} {
		if err := AfterRestore(dir, func() error { calls++; return result }); !errors.Is(err, result) {
			t.Errorf("got %v, want %v", err, result)
		}
	}
	if calls != 2 {
		t.Errorf("%d calls, want one that fails and one that succeeds", calls)
	}
}

func TestRestoreOverExistingFiles(t *testing.T) {
	s, dir, archive := sample(t)
	if _, err := restore(archive, dir, true); !errors.Is(err, ErrInUse) {
		t.Errorf("restoring under a running store returned %v", err)
	}
	testutil.Must(t, s.Close())
	before := tree(t, dir)
	if _, err := restore(archive, dir, false); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("restoring without replace returned %v", err)
	}
	if _, err := restore(archive[:len(archive)-1], dir, true); !errors.Is(err, ErrTruncated) {
		t.Errorf("restoring a truncated archive returned %v", err)
	}
	if !maps.Equal(before, tree(t, dir)) {
		t.Error("a failed restore changed the directory")
	}
	testutil.Must(t, os.WriteFile(filepath.Join(dir, incompleteMark), nil, 0o600))
	if CheckComplete(dir) == nil {
		t.Error("an interrupted restore is not noticed")
	}
	replaced, err := restore(archive, dir, true)
	testutil.Must(t, errors.Join(err, CheckComplete(dir)))
	kept := tree(t, replaced)
	for name, content := range before {
		if top, _, _ := strings.Cut(name, "/"); !staysInPlace(top) && kept[name] != content {
			t.Errorf("%s was not kept", name)
		}
	}
}

func TestTruncationAndDamageAreDetected(t *testing.T) {
	_, _, archive := sample(t)
	for n := 0; n < len(archive); n += tarBlock / 2 {
		want := ErrTruncated
		if n > 0 && n < tarBlock {
			want = ErrForeign
		}
		if err := verify(bytes.NewReader(archive[:n])); !errors.Is(err, want) {
			t.Errorf("cut to %d of %d bytes: %v", n, len(archive), err)
		}
	}
	for at := 0; at < len(archive); at += 101 {
		damaged := bytes.Clone(archive)
		damaged[at] ^= 4
		if archive[at] != 0 && verify(bytes.NewReader(damaged)) == nil { // zeros may be padding
			t.Errorf("a flipped bit in byte %d was not detected", at)
		}
	}
	if err := verify(bytes.NewReader(append(bytes.Clone(archive), archive...))); !errors.Is(err, ErrDamaged) {
		t.Errorf("two archives in one file: %v", err)
	}
	late := errors.New("the source failed")
	if err := verify(io.MultiReader(bytes.NewReader(archive), iotest.ErrReader(late))); !errors.Is(err, late) {
		t.Errorf("an error after the last byte became %v", err)
	}
}

// craft returns an archive with correct checksums, and with an empty member for each header.
func craft(t testing.TB, manifest string, members ...tar.Header) []byte {
	t.Helper()
	var b bytes.Buffer
	a := &writer{tar: tar.NewWriter(&b)}
	testutil.Must(t, a.addBytes(manifestName, []byte(manifest)))
	for _, h := range members {
		testutil.Must(t, a.tar.WriteHeader(&h))
		a.sums = appendSum(a.sums, sha256.New().Sum(nil), h.Name)
	}
	testutil.Must(t, errors.Join(a.addBytes(sumsName, a.sums), a.tar.Close()))
	return b.Bytes()
}

func TestInvalidArchivesChangeNothing(t *testing.T) {
	const valid = `{"format":1}`
	parent := t.TempDir()
	file := func(name string) []byte { return craft(t, valid, tar.Header{Name: name}) }
	for want, archives := range map[string][][]byte{
		"not an archive": {[]byte("\x00\xb5\x00mosquitto db"), bytes.Repeat([]byte("text\n"), 999), file("data/x")[2*tarBlock:]},
		"has format 2":   {craft(t, `{"format":2}`)},
		"malformed":      {craft(t, `{}`), craft(t, `[`), craft(t, `{"format":1,"bytes":-1}`)},
		"are needed":     {craft(t, `{"format":1,"bytes":9000000000000000000}`)},
		"is not allowed": {
			file("data/../escaped"), file(filepath.Join(parent, "escaped")), file("data/" + filepath.Join(parent, "escaped")),
			file(`data/..\escaped`), file("data/a/./b"), file("data/."), file("other"), file("data/LOCK"), file("data/lock"),
			file("data/restore.tmp/x"), file("data/\x1b[2J"), craft(t, valid, tar.Header{Name: "data/a"}, tar.Header{Name: "data/a"}),
		},
		"not a regular file": {
			craft(t, valid, tar.Header{Name: "data/log", Typeflag: tar.TypeSymlink, Linkname: parent}),
			craft(t, valid, tar.Header{Name: "data/a", Typeflag: tar.TypeLink, Linkname: "../a"}),
			craft(t, valid, tar.Header{Name: "data/a", Typeflag: tar.TypeFifo}),
		},
		"cannot be opened": {craft(t, valid), file("data/log/00000000000000000000.log")},
	} {
		for i, archive := range archives {
			if _, err := restore(archive, filepath.Join(parent, "new", "data"), true); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s, archive %d: got %v", want, i, err)
			}
			if left := tree(t, parent); len(left) != 1 {
				t.Fatalf("%s, archive %d left %q", want, i, left)
			}
		}
	}
}

// The archives end after the member's header, so each refusal precedes the content.
func TestOversizedMembersAreRefusedEarly(t *testing.T) {
	start := func(announced, size int64) *Reader {
		var b bytes.Buffer
		a := &writer{tar: tar.NewWriter(&b)}
		testutil.Must(t, a.addBytes(manifestName, fmt.Appendf(nil, `{"format":1,"bytes":%d}`, announced)))
		testutil.Must(t, a.tar.WriteHeader(&tar.Header{Name: "data/log/a", Size: size}))
		r, err := NewReader(&b)
		testutil.Must(t, err)
		return r
	}
	for _, size := range []int64{maxGrowth + 101, math.MaxInt64} {
		_, restored := start(100, size).Restore(t.TempDir(), false)
		for _, err := range []error{restored, start(100, size).Verify(), start(100, size).Rehearse(t.TempDir())} {
			if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "announces only 100") {
				t.Errorf("a member of %d bytes: %v", size, err)
			}
		}
	}
	if err := start(100, maxGrowth+100).Verify(); !errors.Is(err, ErrTruncated) {
		t.Errorf("a file that has grown during the backup: %v", err)
	}

	root, err := os.OpenRoot(t.TempDir())
	testutil.Must(t, err)
	defer func() { _ = root.Close() }()
	if err := createFile(root, "a", math.MaxInt64, iotest.ErrReader(io.ErrNoProgress), false); !errors.Is(err, errNoRoom) {
		t.Errorf("a member that is larger than the disk: %v", err)
	}
}

func TestBackupStaysWithinItsManifest(t *testing.T) {
	a := &writer{tar: tar.NewWriter(io.Discard), announced: 100}
	if err := a.addData("grown", maxGrowth+101, func(io.Writer) error { return nil }); err == nil {
		t.Error("the writer accepts a file that readers refuse")
	}
}

func FuzzReader(f *testing.F) {
	small := craft(f, `{"format":1}`, tar.Header{Name: "data/log/a"}, tar.Header{Name: "data/ü"})
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	_, err := w.Write(small)
	testutil.Must(f, errors.Join(err, w.Close()))
	f.Add(small)
	f.Add(zipped.Bytes())
	f.Add(craft(f, `{"format":1}`, tar.Header{Name: "data/../a"}))
	f.Fuzz(func(t *testing.T, archive []byte) {
		r, err := NewReader(bytes.NewReader(archive))
		if err != nil {
			return
		}
		err = r.each(func(name string, _ int64, content io.Reader) error {
			if !strings.HasPrefix(filepath.Join("/data", name), filepath.FromSlash("/data/")) {
				t.Errorf("the name %q leaves the directory", name)
			}
			_, err := io.Copy(io.Discard, content)
			return err
		})
		if err != nil && !errors.Is(err, ErrTruncated) && !errors.Is(err, ErrDamaged) {
			t.Errorf("unexplained error: %v", err)
		}
	})
}
