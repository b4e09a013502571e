package topic

import "testing"

func TestPrintable(t *testing.T) {
	for name, want := range map[string]bool{
		"": true, "a/b c/~": true, "Gerät/温度/👨‍💻": true, "\ufeffa": true, "\u00a0": true, "\ufffd": true,
		"\uffff": false, "a\ufdd0": false, "\U0001FFFE": false,
		"a\nb": false, "\x00": false, "\x1f": false, " ": true, "\x7f": false, "\u0080": false, "a/\u009f": false,
	} {
		if got := Printable(name); got != want {
			t.Errorf("%q: %v", name, got)
		}
	}
}

func BenchmarkPrintable(b *testing.B) {
	for b.Loop() {
		if !Printable("site/7/line/3/temperature") {
			b.Fatal("not printable")
		}
	}
}
