package trace

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
)

// SpanContext identifies a span by its IDs, in lowercase hexadecimal.
type SpanContext struct{ TraceID, SpanID string }

// The sizes of the IDs, in bytes.
const (
	traceIDSize = 16
	spanIDSize  = 8
)

// ParseTraceParent parses a traceparent value of W3C Trace Context, section 3.2. It returns the
// zero value if the value is invalid, so that the message starts a new trace.
func ParseTraceParent(value string) SpanContext {
	const fields = 4
	f := strings.SplitN(value, "-", fields+1)
	// Only later versions may have more fields.
	if len(f) < fields || !isHex(f[0], 1) || f[0] == "ff" || (f[0] == "00" && len(f) > fields) || !isHex(f[3], 1) {
		return SpanContext{}
	}
	if !isHex(f[1], traceIDSize) || !isHex(f[2], spanIDSize) || strings.Trim(f[1], "0") == "" || strings.Trim(f[2], "0") == "" {
		return SpanContext{}
	}
	return SpanContext{strings.Clone(f[1]), strings.Clone(f[2])}
}

func isHex(s string, bytes int) bool {
	return len(s) == 2*bytes && strings.Trim(s, "0123456789abcdef") == ""
}

// identify sets the IDs of the span that ends with the given step.
//
// The trace ID and the ID of the publish span are derived from the scope and the message's
// position, so spans from different nodes join the same trace without any coordination. A message
// without a position gets random IDs. If the publisher sent a parent, the spans join its trace.
func (s *Exporter) identify(one *span, parent SpanContext, ended *Step) {
	stored := ended.At.Offset >= 0
	seed := rand.Text()
	if stored {
		seed = fmt.Sprintf("%s\x00%d\x00%d", s.scope(), ended.At.Queue, ended.At.Offset)
	}
	sum := sha256.Sum256([]byte(seed))
	one.TraceID, one.SpanID = hex.EncodeToString(sum[:traceIDSize]), hex.EncodeToString(sum[traceIDSize:][:spanIDSize])
	if parent != (SpanContext{}) {
		one.TraceID, one.Parent = parent.TraceID, parent.SpanID
	}
	if stored && ended.Publish == 0 { // a delivery is a child of the publish span
		sum = sha256.Sum256([]byte(rand.Text()))
		one.Parent, one.SpanID = one.SpanID, hex.EncodeToString(sum[:spanIDSize])
	}
}
