package termtext

import "testing"

func TestShellWords(t *testing.T) {
	for _, c := range []struct{ text, posix, windows string }{
		{"conf/ca.crt", "conf/ca.crt", "conf/ca.crt"},
		{"", "''", `""`},
		{`C:\mqtt\ca.crt`, `'C:\mqtt\ca.crt'`, `C:\mqtt\ca.crt`},
		{`C:\Program Files\`, `'C:\Program Files\'`, `"C:\Program Files\\"`},
		{"R&D's", `'R&D'\''s'`, `"R&D's"`},
		{`a\"&b`, `'a\"&b'`, `"a\\""&b"`},
	} {
		if posix, windows := POSIXWord(c.text), windowsWord(c.text); posix != c.posix || windows != c.windows {
			t.Errorf("%s: got %s and %s", c.text, posix, windows)
		}
	}
}
