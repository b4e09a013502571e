package config

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
)

// warnRisk adds a warning that a running node also reports as a problem.
func (l *loader) warnRisk(text, remedy string) {
	p := health.InsecureConfiguration.New(text).WithHint(remedy)
	l.warn("%s", p.Line())
	l.config.Risks = append(l.config.Risks, p)
}

// checkAudience checks that only tokens issued for this broker are accepted. An identity provider
// uses the same key to sign the tokens of all its applications, and often those of all its
// customers.
func (l *loader) checkAudience() {
	c := l.config
	if c.JWT.KeysURL == "" {
		return
	}
	line := slices.Clone(c.JWT.Claims)
	var missing []string
	for _, claim := range [][2]string{{"aud", "YOUR-AUDIENCE"}, {"iss", "YOUR-ISSUER-URL"}} {
		if !pinsClaim(c.JWT.Claims, claim[0]) {
			missing, line = append(missing, claim[0]), append(line, claim[0]+"="+claim[1])
		}
	}
	remedy := "add the line jwtClaims=" + strings.Join(line, ",")
	switch provider := sharedProvider(c.JWT.KeysURL); {
	case provider != "" && slices.Contains(missing, "aud"):
		l.fail("%s: %s signs tokens for all its customers with these keys, so anyone could connect; %s",
			l.withSource("jwtKeysUrl"), provider, remedy)
	case missing != nil:
		l.warnRisk(fmt.Sprintf("%s: jwtClaims does not check %s, so a token issued for another service or tenant is accepted",
			l.withSource("jwtKeysUrl"), strings.Join(missing, " and ")), remedy)
	}
}

// pinsClaim reports whether the named claim is required to have a fixed value, as opposed to one
// that the client can choose.
func pinsClaim(claims []string, name string) bool {
	return slices.ContainsFunc(claims, func(claim string) bool {
		value, found := strings.CutPrefix(claim, name+"=")
		return found && !strings.HasPrefix(value, "${")
	})
}

// sharedProvider returns the name of the identity provider if the key set at keysURL is known to
// sign tokens for all of its customers. Otherwise it returns "".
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
