package config

import (
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// checkAudience checks that only tokens issued for this broker are accepted. An identity provider
// uses the same key to sign the tokens of all its applications, and often those of all its
// customers.
func (l *loader) checkAudience() {
	jwt := &l.config.JWT
	if jwt.KeysURL == "" {
		return
	}
	var pinned []string
	for _, claim := range auth.ParseClaims(jwt.Claims) {
		if claim.IsFixed() {
			pinned = append(pinned, claim.Name)
		}
	}
	claims := slices.Clone(jwt.Claims)
	for _, claim := range [][2]string{{"aud", "YOUR-AUDIENCE"}, {"iss", "YOUR-ISSUER-URL"}} {
		if !slices.Contains(pinned, claim[0]) {
			claims = append(claims, claim[0]+"="+claim[1])
		}
	}
	source, line := l.withSource("jwtKeysUrl"), "jwtClaims="+strings.Join(claims, ",")

	switch provider := sharedProvider(jwt.KeysURL); {
	case provider != "" && !slices.Contains(pinned, "aud"):
		l.fail("%s: %s signs tokens for all its customers with these keys, so anyone could connect; add the line %s",
			source, provider, line)
	case isSubset(pinned, []string{"iss"}):
		l.fail("%s: a token that was issued for another service would be accepted; add the line %s, "+
			"or if your tokens have no aud, require another claim that marks them, such as client_id", source, line)
	case !slices.Contains(pinned, "iss"):
		l.warn("%s: jwtClaims does not check iss, which matters if other tenants share these keys; add iss=YOUR-ISSUER-URL to it", source)
	}
}

// sharedProvider returns the name of the identity provider if the key set at keysURL is known to
// sign tokens for all of its customers. Otherwise it returns "".
func sharedProvider(keysURL string) string {
	base, _, _ := strings.Cut(keysURL, "?")
	u, err := url.Parse(base)
	if err != nil {
		return ""
	}
	host := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
	in := func(domains ...string) bool {
		return slices.ContainsFunc(domains, func(d string) bool { return host == d || strings.HasSuffix(host, "."+d) })
	}
	switch {
	case in("microsoftonline.com", "microsoftonline.us", "microsoftonline.cn", "login.microsoft.com", "windows.net",
		// hosts that contain ".core." are a single customer's storage
		"chinacloudapi.cn", "ciamlogin.com", "login.live.com") && !strings.Contains(host, ".core."):
		return "Microsoft Entra ID"
	case in("googleapis.com", "gstatic.com", "accounts.google.com") && !in("storage.googleapis.com") &&
		// each service account has its own keys
		!strings.Contains(u.Path, ".iam.gserviceaccount.com"):
		return "Google (and Firebase)"
	case in("appleid.apple.com", "token.actions.githubusercontent.com", "gitlab.com", "facebook.com"):
		return host
	}
	return ""
}
