package webhook

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func messages(payloads ...string) (all []*consumer.Message) {
	for _, payload := range payloads {
		m := &consumer.Message{}
		m.Topic, m.Payload, m.QoS, m.StoredAt = "a/1", []byte(payload), 1, 1764504000000
		all = append(all, m)
	}
	return all
}

func build(t *testing.T, w *Config, posts []*consumer.Message, maxKept int) (header http.Header, sent []byte) {
	var req http.Request
	defer w.fill(&req, posts, maxKept).close()
	sent, err := io.ReadAll(req.Body)
	testutil.Must(t, err)
	if req.ContentLength != int64(len(sent)) {
		t.Errorf("announced %d bytes, and sent %d", req.ContentLength, len(sent))
	}
	return req.Header, sent
}

// escapeReplacements gives U+FFFD one spelling. For an invalid byte, we write the escape
// sequence, and the reference writes the character itself.
func escapeReplacements(body []byte) []byte {
	return bytes.ReplaceAll(body, []byte("\ufffd"), []byte(`\ufffd`))
}

func TestReplacementIsEscapedOnlyForInvalidBytes(t *testing.T) {
	posts := messages("x")
	posts[0].Topic = "\xff/\ufffd"
	if _, got := build(t, &Config{BatchSize: 1}, posts, chunkBytes); !bytes.Contains(got, []byte(`"topic":"\ufffd/`+"\ufffd")) {
		t.Errorf("got %s", got)
	}
}

func FuzzJSONMatchesReference(f *testing.F) {
	var ascii []byte
	for c := range byte(128) {
		ascii = append(ascii, c)
	}
	for i, s := range []string{"", string(ascii), "é\u2028\u2029\ufffd😀xy", "a\xff\xe2\x80", "b,a,<,b,"} {
		f.Add(s, s, uint16(1), byte(0xF0+i))
		f.Add("t", s, uint16(2000), byte(i))
	}
	f.Fuzz(func(t *testing.T, name, payload string, repeat uint16, bits byte) {
		posts := messages(strings.Repeat(payload, min(int(repeat), 100_000/(len(payload)+1))), payload)[:1+bits&1]
		var p mqtt.Properties
		for i, field := range []*[]byte{&p.ContentType, &p.ResponseTopic, &p.CorrelationData} {
			if bits&(0x10<<i) != 0 {
				*field = []byte(name)
			}
		}
		p.HasPayloadFormat, p.PayloadFormat = bits&4 != 0, bits>>3&1
		if bits&0x80 != 0 {
			for i, key := range strings.Split(name, ",") {
				p.User = append(p.User, mqtt.UserProperty{Key: []byte(key), Value: []byte{byte('0' + i%64)}})
			}
		}
		m := posts[0]
		m.Topic, m.Publisher.Client, m.Publisher.User, m.Retain, m.Forward = name, name+"c", payload, bits&2 != 0, p.Append(nil)
		w := &Config{BatchSize: 1 + int(bits&3), Keys: [][]byte{{1}, {2}}}
		for _, maxKept := range []int{chunkBytes, 1 << 20} {
			h, got := build(t, w, posts, maxKept)
			id, want := encodePosts(posts, w.BatchSize > 1)
			s := newSigner(w.Keys, id, h.Get(headerTimestamp))
			_, _ = s.Write(got)
			isSame := bytes.Equal(escapeReplacements(got), escapeReplacements(want))
			if !isSame || h.Get(headerID) != id || h.Get(headerSignature) != s.header() {
				t.Fatalf("got %v with\n%.2000s, want\n%.2000s", h, got, want)
			}
		}
	})
}

func FuzzRawRequest(f *testing.F) {
	for _, s := range []string{"", "a/b", " a+b%2F\r\nHost: x", "温度\xff\n", strings.Repeat("é", 400), strings.Repeat("x", 3*chunkBytes)} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		posts := messages(s, "last")
		posts[0].Topic = s
		h, got := build(t, &Config{Format: FormatRaw, BatchSize: 1}, posts[:1], chunkBytes)
		escaped := h.Get("Mqtt-Topic")
		name, _ := url.PathUnescape(escaped)
		omitted := escaped == "" && 3*len(s) > 2048
		if string(got) != s || (name != s && !omitted) || len(escaped) > 2048 || strings.ContainsAny(escaped, "\r\n +") {
			t.Errorf("got %q with %v", got, h)
		}
		h, got = build(t, &Config{Format: FormatRaw, BatchSize: 2}, posts, chunkBytes)
		if string(got) != strings.TrimSuffix(s, "\n")+"\nlast\n" || h.Get("Mqtt-Topic") != "" {
			t.Errorf("got the batch %q with %v", got, h)
		}
	})
}

func TestLargeBodyNeedsLittleMemory(t *testing.T) {
	for _, format := range []string{FormatJSON, FormatRaw} {
		posts := messages(strings.Repeat("\x00", 2<<20), strings.Repeat("\xff", 2<<20))
		var before, after runtime.MemStats
		var req http.Request
		runtime.ReadMemStats(&before)
		b := (&Config{Format: format, BatchSize: 2}).fill(&req, posts, chunkBytes)
		n, _ := io.Copy(io.Discard, req.Body)
		b.close()
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; n != req.ContentLength || used > 256<<10 {
			t.Errorf("%s: %d of %d bytes took %d bytes of memory", format, n, req.ContentLength, used)
		}
	}
}

func TestClosedBodyReadsNoMessage(t *testing.T) {
	var req http.Request
	posts := messages(strings.Repeat("x", 1<<20))
	b := (&Config{BatchSize: 1}).fill(&req, posts, chunkBytes)
	retried, _ := req.GetBody()
	_, _ = io.CopyN(io.Discard, retried, 100)
	b.close()
	*posts[0] = consumer.Message{}
	for _, r := range []io.Reader{req.Body, retried} {
		if n, err := io.Copy(io.Discard, r); n > 0 || err == nil {
			t.Errorf("read %d more bytes, with the error %v", n, err)
		}
	}
}

func BenchmarkBody(b *testing.B) {
	const reading = `{"sensor":"cellar-7","celsius":11.5,"note":"nothing has changed since the last reading"}`
	for name, posts := range map[string][]*consumer.Message{
		"one":   messages(reading),
		"batch": messages(strings.SplitAfter(strings.Repeat(reading, 100), "}")...),
		"large": messages(strings.Repeat(reading, 10_000)),
	} {
		w := &Config{BatchSize: len(posts)}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				w.identifyRequest(posts)
				content := newBody(w, posts, 256<<10, io.Discard)
				r, _ := content.open()
				_, _ = io.Copy(io.Discard, r)
				content.close()
			}
		})
		b.Run(name+"-reference", func(b *testing.B) {
			for b.Loop() {
				encodePosts(posts, len(posts) > 1)
			}
		})
	}
}
