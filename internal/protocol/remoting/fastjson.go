package remoting

import (
	"encoding/json"
	"fmt"
)

// unmarshal decodes a body that a peer has encoded with fastjson, which does not quote numeric
// keys: {"brokerAddrs":{0:"10.0.0.1:10911"}}.
func unmarshal(body []byte, v any) error {
	if err := json.Unmarshal(quoteKeys(body), v); err != nil {
		return fmt.Errorf("body of %d bytes: %w", len(body), err)
	}
	return nil
}

// quoteKeys adds quotes around unquoted object keys. It leaves everything else, including syntax
// errors, to the JSON decoder.
func quoteKeys(b []byte) []byte {
	out := make([]byte, 0, len(b)+len(b)/8)
	var open []byte // opening brackets of the objects and arrays that enclose b[i]
	key := false    // whether a key may start here
	for i := 0; i < len(b); {
		n := 1
		switch ch := b[i]; ch {
		case ' ', '\t', '\r', '\n':
		case '"':
			n, key = stringLen(b[i:]), false
		case '{', '[':
			open = append(open, ch)
			key = ch == '{'
		case '}', ']':
			open, key = open[:max(len(open)-1, 0)], false
		case ',':
			key = len(open) > 0 && open[len(open)-1] == '{'
		default:
			if key {
				n, key = bareLen(b[i:]), false
				out = append(append(append(out, '"'), b[i:i+n]...), '"')
				i += n
				continue
			}
		}
		out = append(out, b[i:i+n]...)
		i += n
	}
	return out
}

// stringLen returns the length of the string at the start of b, including its quotes.
func stringLen(b []byte) int {
	for i := 1; i < len(b); i++ {
		switch b[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(b)
}

// bareLen returns the length of the unquoted key at the start of b, which is at least 1.
func bareLen(b []byte) int {
	for i, ch := range b {
		switch ch {
		case ':', ',', '}', '{', '[', ']', '"', ' ', '\t', '\r', '\n', '\\':
			return max(i, 1)
		}
	}
	return len(b)
}
