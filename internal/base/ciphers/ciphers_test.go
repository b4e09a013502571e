package ciphers

import (
	"crypto/tls"
	"slices"
	"strings"
	"testing"
)

func namesOf(list string) (names []string) {
	for _, id := range Select(Split(list)) {
		names = append(names, openSSLName.Replace(tls.CipherSuiteName(id)))
	}
	slices.Sort(names)
	return names
}

func TestSelect(t *testing.T) {
	for list, want := range map[string]string{
		"AES128-SHA:ECDHE-RSA-CHACHA20-POLY1305,TLS_RSA_WITH_AES_256_CBC_SHA": "AES128-SHA AES256-SHA ECDHE-RSA-CHACHA20-POLY1305",

		"EECDH+AESGCM:EDH+AESGCM:!AES128":        "ECDHE-ECDSA-AES256-GCM-SHA384 ECDHE-RSA-AES256-GCM-SHA384",
		"HIGH:!aNULL:!MD5:!ECDHE:!CBC:@STRENGTH": "AES128-GCM-SHA256 AES256-GCM-SHA384",
		"DEFAULT@SECLEVEL=1:!TLSv1.2:!TLSv1":     "AES128-SHA AES256-SHA",
		"SHA1+AES256:!SSLv3:!aECDSA:+HIGH":       "ECDHE-RSA-AES256-SHA",
		"kRSA:-AES:AES128-SHA":                   "AES128-SHA",
		"!AES:AES128-SHA":                        "",
		"DES-CBC3-SHA":                           "DES-CBC3-SHA",
		"DES-CBC3-SHA:!3DES":                     "",
		"MEDIUM:RC4-SHA:TLS_AES_128_GCM_SHA256":  "",
	} {
		if got := strings.Join(namesOf(list), " "); got != want {
			t.Errorf("%s: got %s, want %s", list, got, want)
		}
	}
}

func TestUnsupported(t *testing.T) {
	got := Unsupported(Split("HIGH:!RC4-SHA:-AES128-SHA:AES128-SHA:DHE-RSA-AES256-SHA:TLS_AES_128_GCM_SHA256"))
	if want := []string{"DHE-RSA-AES256-SHA", "TLS_AES_128_GCM_SHA256"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// An exclusion leaves nothing of what the same term selects.
func FuzzSelect(f *testing.F) {
	f.Add("ECDHE+AESGCM:!:-:+:@:HIGH@STRENGTH")
	f.Fuzz(func(t *testing.T, list string) {
		for _, term := range Split(list) {
			if ids := Select([]string{"!" + term, term}); ids != nil {
				t.Errorf("%q: %x are not excluded", term, ids)
			}
		}
	})
}
