package exportfile_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func sample(t testing.TB) []byte {
	b, err := os.ReadFile("testdata/v1.jsonl")
	testutil.Must(t, err)
	return b
}

// rewrite reads a file and writes its records again.
func rewrite(file []byte) ([]byte, error) {
	r, err := exportfile.NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	w := exportfile.NewWriter[int](&out, r.Header)
	for {
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			err = w.Finish()
			return out.Bytes(), err
		}
		if err != nil {
			return nil, err
		}
		_ = w.Write(*rec) // Finish returns the error
	}
}

// seal adds a header and a valid trailer to records.
func seal(records string) []byte {
	text := `{"format":"rocketmqtt-export","version":1,"id":"x"}` + "\n" + records + "\n"
	return fmt.Appendf(nil, `%s{"end":{"sha256":"%x"}}`+"\n", text, sha256.Sum256([]byte(text)))
}

func TestSampleIsReproduced(t *testing.T) {
	got, err := rewrite(sample(t))
	if err != nil || !bytes.Equal(got, sample(t)) {
		t.Fatalf("%v\n%s", err, got)
	}
}

func sampleWithUsers(t testing.TB) []byte {
	b, err := os.ReadFile("testdata/v2.jsonl")
	testutil.Must(t, err)
	return b
}

func TestUsers(t *testing.T) {
	file := sampleWithUsers(t)
	if got, err := rewrite(file); err != nil || !bytes.Equal(got, file) || !exportfile.HasUsers(file) || exportfile.HasUsers(sample(t)) {
		t.Fatalf("%v\n%s", err, got)
	}
	for want, first := range map[string]string{
		"must precede": `{"leftOut":{}}`,
		"line 2":       `{"user":{"name":"a","version":"1","hash":"hunter2"}}`,
	} {
		_, err := rewrite(bytes.Replace(file, []byte("\n"), []byte("\n"+first+"\n"), 1))
		if !errors.Is(err, exportfile.ErrInvalid) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestDamageIsDetected(t *testing.T) {
	file := sample(t)
	for i := 0; i < len(file); i += testutil.Size(t, 11, 1) {
		flipped := bytes.Clone(file)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{file[:i], flipped, append(bytes.Clone(file), file[i:]...)} {
			if _, err := rewrite(damaged); !errors.Is(err, exportfile.ErrInvalid) {
				t.Fatalf("damage at byte %d: %v", i, err)
			}
			if err := exportfile.VerifyChecksum(bytes.NewReader(damaged)); !errors.Is(err, exportfile.ErrInvalid) {
				t.Fatalf("the checksum with damage at byte %d: %v", i, err)
			}
		}
	}
}

func TestChecksumNeedsLittleMemory(t *testing.T) {
	valid := seal(`{"retained":{"topic":"a","payload":"` + strings.Repeat("A", 8<<20) + `"}}`)
	zeroed := bytes.Clone(valid)
	clear(zeroed[100:])
	for i, file := range [][]byte{valid, zeroed, valid[:7<<20], bytes.Replace(valid, []byte("A"), []byte("B"), 1)} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := exportfile.VerifyChecksum(bytes.NewReader(file))
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; (err == nil) != (i == 0) || used > 1<<20 {
			t.Errorf("file %d took %d bytes: %v", i, used, err)
		}
	}
}

func TestConversionsAreNamed(t *testing.T) {
	file := string(sample(t))
	for want, changed := range map[string]string{
		"CRLF":            strings.ReplaceAll(file, "\n", "\r\n"),
		"to CR,":          strings.ReplaceAll(file, "\n", "\r"),
		"mark was added":  "\ufeff" + file,
		"UTF-16":          "\xff\xfe" + strings.Join(strings.Split(file, ""), "\x00"),
		"it is blank":     strings.Replace(file, "\n", "\n\n", 1),
		"final line feed": strings.TrimSpace(file),
	} {
		if _, err := rewrite([]byte(changed)); err == nil || !strings.Contains(err.Error(), want) || !exportfile.Matches([]byte(changed)) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestInvalidRecords(t *testing.T) {
	const (
		message = `{"message":{"id":1,"topic":"a"}}` + "\n"
		session = `{"session":{"client":"c","expiry":1}}` + "\n"
		sent    = `{"pending":{"message":1,"qos":1,"packetId":1}}`
	)
	for want, records := range map[string]string{
		"exactly one":           `{"bridge":{}}`,
		"IDs count up":          `{"message":{"id":2,"topic":"a"}}`,
		"invalid topic":         `{"message":{"id":1,"topic":"a/#"}}`,
		"invalid properties":    `{"message":{"id":1,"topic":"a","responseTopic":"#"}}`,
		"must follow":           message + sent,
		"is not defined":        session + sent,
		"used twice":            message + session + sent + "\n" + sent,
		"only the first":        message + session + `{"pending":{"message":1,"qos":1}}` + "\n" + sent,
		"needs QoS 2":           session + `{"pending":{"qos":1,"packetId":1,"released":true}}`,
		"invalid client ID":     `{"session":{"client":"\u0000$share/a/b","expiry":1}}`,
		"invalid topic filter":  `{"session":{"client":"c","expiry":1,"subscriptions":[{"filter":"#/a"}]}}`,
		"invalid options":       `{"session":{"client":"c","expiry":1,"subscriptions":[{"filter":"a","qos":3}]}}`,
		"not a shared":          `{"group":{"filter":"a"}}`,
		"need format version 2": `{"user":{"name":"a"}}`,
		"needs a payload":       `{"retained":{"topic":"a"}}`,
	} {
		if _, err := rewrite(seal(records)); !errors.Is(err, exportfile.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

// FuzzReader checks that the records that the reader accepts survive a rewrite.
func FuzzReader(f *testing.F) {
	lines := strings.Split(string(sample(f)), "\n")
	f.Add(strings.Join(lines[1:len(lines)-2], "\n"))
	f.Add(string(sample(f)))
	f.Add(string(sampleWithUsers(f)))
	f.Fuzz(func(t *testing.T, text string) {
		for _, file := range [][]byte{[]byte(text), seal(text)} {
			once, err := rewrite(file)
			if err != nil {
				continue
			}
			testutil.Must(t, exportfile.VerifyChecksum(bytes.NewReader(file)))
			if twice, err := rewrite(once); err != nil || !bytes.Equal(once, twice) {
				t.Fatalf("%v\n%s\n%s", err, once, twice)
			}
		}
	})
}
