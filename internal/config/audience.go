package config

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// risk is a warning that the console shows too. The remedy follows a semicolon.
func (l *loader) risk(format string, args ...any) {
	l.warn(format, args...)
	l.config.Risks = append(l.config.Risks, fmt.Sprintf(format, args...))
}

// checkAudience makes sure that tokens of an identity provider were issued for this broker. A
// provider signs the tokens of all its applications, and often of all its customers, with one key.
func (l *loader) checkAudience() {
	c := l.config
	if c.JWT.KeysURL == "" {
		return
	}
	line := slices.Clone(c.JWT.Claims)
	var missing []string
	for _, claim := range [][2]string{{"aud", "YOUR-AUDIENCE"}, {"iss", "YOUR-ISSUER-URL"}} {
		if !pins(c.JWT.Claims, claim[0]) {
			missing, line = append(missing, claim[0]), append(line, claim[0]+"="+claim[1])
		}
	}
	remedy := "add the line jwtClaims=" + strings.Join(line, ",")
	switch provider := sharedProvider(c.JWT.KeysURL); {
	case provider != "" && slices.Contains(missing, "aud"):
		l.fail("%s: %s signs tokens for strangers with these keys, so anybody could connect; %s", l.where("jwtKeysUrl"), provider, remedy)
	case missing != nil:
		l.risk("%s: jwtClaims does not check %s, so a token for another service or tenant can connect; %s",
			l.where("jwtKeysUrl"), strings.Join(missing, " and "), remedy)
	}
}

// pins reports whether a claim must have a value that the client cannot choose.
func pins(claims []string, name string) bool {
	return slices.ContainsFunc(claims, func(claim string) bool {
		value, found := strings.CutPrefix(claim, name+"=")
		return found && !strings.HasPrefix(value, "${")
	})
}

// sharedProvider names the provider if a key set is known to sign for all of its customers.
func sharedProvider(keysURL string) string {
	base := redact.URL(keysURL)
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
		"chinacloudapi.cn", "ciamlogin.com", "login.live.com") && !strings.Contains(host, ".core."): // that is a customer's storage
		return "Microsoft Entra ID"
	case in("googleapis.com", "gstatic.com", "accounts.google.com") && !in("storage.googleapis.com") &&
		!strings.Contains(u.Path, ".iam.gserviceaccount.com"): // a service account has keys of its own
		return "Google (and Firebase)"
	case in("appleid.apple.com", "token.actions.githubusercontent.com", "gitlab.com", "facebook.com"):
		return host
	}
	return ""
}
