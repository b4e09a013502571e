package redact

import "testing"

func TestOnlyTheOriginRemains(t *testing.T) {
	for _, c := range []struct{ url, origin, setting string }{
		{"http://h:1", "http://h:1", "http://h:1"},
		{"http://h/", "http://h", "http://h/"},
		{"HTTPS://H/services/token", "https://h", "HTTPS://H/********"},
		{"http://h?user=%u&id=${clientid}", "http://h", "http://h/********"},
		{"http://h#token", "http://h", "http://h/********"},
		{"http://h/x?next=http://b/c", "http://h", "http://h/********"},
		{"http://u:p@h/x", "http://h", "********"},
	} {
		if origin, setting := Origin(c.url), MaskSetting(c.url); origin != c.origin || setting != c.setting {
			t.Errorf("%+v: got %q and %q", c, origin, setting)
		}
	}
}

func TestSettingsThatAreNotOneURL(t *testing.T) {
	for value, want := range map[string]string{
		"":                   "",
		"off":                "off",
		"h/services/token":   "h/********",
		"https:/h/token":     "https:/********",
		"http://h/a b,token": "http://h/********",
		"http://u:p/q@h/x":   "********",
		"a:1,mqtts://b:2":    "a:1,mqtts://b:2",
		"a:1,ws://b/x?t=1,c": "a:1,ws://b/********",
	} {
		if got := MaskSetting(value); got != want {
			t.Errorf("%q became %q, want %q", value, got, want)
		}
	}
}
