package certs

import (
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestUnreadableBlocksAreExplained(t *testing.T) {
	good := certtest.PEM(certtest.Root(t, "root"))
	for bad, want := range map[string]string{
		strings.ReplaceAll(good, "\n", "\r"):              "carriage return",
		strings.ReplaceAll(good, "\n", `\n`):              `written as \n`,
		strings.ReplaceAll(good, "\n", " "):               "lost its line breaks",
		strings.ReplaceAll(good, "-----", "—–"):           "damaged",
		"  " + strings.ReplaceAll(good, "\n", "\n  "):     "indented",
		good[:len(good)/2]:                                "truncated",
		strings.TrimSpace(good) + strings.TrimSpace(good): "begins on its END line",
	} {
		if _, err := write(t, map[string]string{"ca": bad}).ClientCAs(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("alone: got %v, want %q", err, want)
		}
		// After a valid block, it admits no further clients, and is only a warning.
		f := write(t, map[string]string{"ca": good + bad})
		cas, err := f.ClientCAs()
		testutil.Must(t, err)
		where := fmt.Sprintf(":%d: ", strings.Count(good, "\n")+1)
		if got := fmt.Sprint(f.SkippedBlock()); len(cas) != 1 || !strings.Contains(got, want) || !strings.Contains(got, where) {
			t.Errorf("in a bundle: got %d CAs and %s, want %q", len(cas), got, want)
		}
	}
	for _, fine := range []string{
		"\ufeff" + good + "subject=x\n" + good + "\x00",
		strings.ReplaceAll(good+good, "\n", "\r\n"),
		good + "# " + strings.ReplaceAll(good, "\n", "\n# "),
	} {
		testutil.Must(t, write(t, map[string]string{"ca": fine}).SkippedBlock())
	}
}

// FuzzDecodePEM checks that a usable file is never refused.
func FuzzDecodePEM(f *testing.F) {
	f.Add([]byte("-----BEGIN A-----\nAAAA\n-----END A-----\n -----BEGIN B-----\r"))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, err := DecodePEM("f", b)
		_ = CheckBlocks("f", b) // it must not panic
		if block, _ := pem.Decode(b); block != nil && err != nil {
			t.Fatal(err)
		}
	})
}
