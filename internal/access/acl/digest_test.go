package acl

import "testing"

func digestOf(t *testing.T, text string) string {
	t.Helper()
	rules, err := Parse(text, []byte(text)) // each file has its own name
	if err != nil {
		t.Fatal(err)
	}
	return rules.Digest()
}

func TestDigest(t *testing.T) {
	seen := map[string]string{}
	for _, equivalent := range [][]string{
		{"", "# nothing\n\nuser u"},
		{"topic a", "# note\r\n  topic  readwrite  a \r\n", "topic a\ntopic a", "topic write a\ntopic read a"},
		{"topic read a"},
		{"topic deny a", "topic deny a\ntopic denywrite a"},
		{"topic denywrite a"},
		{"topic denyfilter a"},
		{"topic denywrite a\ntopic denyfilter a"},
		{"topic consume", "topic readwrite consume"},
		{"topic b"},
		{"pattern %u", "user u\npattern %u"},
		{"user pattern\ntopic a"},
		{"topic a\ntopic b\ntopic deny c", "topic deny c\ntopic b\ntopic a"},
		{"user u\ntopic a\nuser v\ntopic b", "user v\ntopic b\nuser u\ntopic a"},
		{"user u\ntopic b\nuser v\ntopic a"},
	} {
		want := digestOf(t, equivalent[0])
		if other, taken := seen[want]; taken {
			t.Errorf("%q and %q have the same digest", other, equivalent[0])
		}
		seen[want] = equivalent[0]
		for _, text := range equivalent[1:] {
			if digestOf(t, text) != want {
				t.Errorf("%q and %q have different digests", text, equivalent[0])
			}
		}
	}
}

func TestDigestIsTheSameInEveryRelease(t *testing.T) {
	for text, want := range map[string]string{
		"user u\ntopic read a\npattern deny b/%c": "56734d4f0ba21d1a",
		"pattern denyfilter #":                    "4f05fb0d2ef1f4cb",
	} {
		if got := digestOf(t, text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
