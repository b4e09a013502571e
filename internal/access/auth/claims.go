package auth

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// findClaim returns the claim with this name, or nil. A dot selects a field of a nested object, as
// in Keycloak's realm_access.roles. A name may itself contain dots, as in
// https://example.com/roles, so the longest name that exists wins.
func findClaim(claims map[string]any, name string) any {
	if value, found := claims[name]; found {
		return value
	}
	for end := len(name); ; {
		end = strings.LastIndexByte(name[:end], '.')
		if end < 0 {
			return nil
		}
		if inner, ok := claims[name[:end]].(map[string]any); ok {
			return findClaim(inner, name[end+1:])
		}
	}
}

// claimMatches reports whether a claim equals the wanted value, or is a list that contains that
// value.
func claimMatches(name string, claim any, want string) bool {
	switch claim := claim.(type) {
	case string:
		// Only scopes are lists separated by spaces [RFC 8693, 4.2]. Entra ID calls them scp.
		isScope := name == "scope" || name == "scp"
		return claim == want || (isScope && slices.Contains(strings.Split(claim, " "), want))
	case bool:
		return strconv.FormatBool(claim) == want
	case json.Number:
		return claim.String() == want
	case []any:
		return slices.ContainsFunc(claim, func(one any) bool { return claimMatches("", one, want) })
	}
	return false
}

// checkType rejects tokens that are not access tokens, which an identity provider may sign with the
// same key [RFC 8725, 3.11].
func checkType(token *jwt.Token, claims jwt.MapClaims) error {
	header, _ := token.Header["typ"].(string)
	claim, _ := claims["typ"].(string) // Keycloak
	for _, typ := range []string{header, claim} {
		switch strings.TrimPrefix(strings.ToLower(typ), "application/") {
		case "logout+jwt", "secevent+jwt", "logout", "refresh", "offline":
			return fmt.Errorf("a token of type %s does not grant access", typ)
		}
	}
	return nil
}

// checkKeyIssuer enforces the "issuer" attribute of a key. Entra ID sets the attribute to the
// issuer of its version 2 tokens, but its version 1 tokens name the same tenant under a different
// host, so both forms are accepted.
func checkKeyIssuer(k *key, claims jwt.MapClaims) error {
	issuer, _ := claims["iss"].(string)
	tenant, _ := claims["tid"].(string)
	allowed := strings.ReplaceAll(k.issuer, "{tenantid}", tenant)

	// Without a tenant, the "//" of any URL would count as one.
	inPath := "/" + tenant + "/"
	isSameTenant := tenant != "" && strings.Contains(allowed, inPath) && strings.HasSuffix(issuer, inPath)
	if allowed == "" || allowed == issuer || isSameTenant {
		return nil
	}
	return fmt.Errorf("the key %q only signs for the issuer %s", k.id, k.issuer)
}

// checkConfirmation enforces the cnf claim, which requires proof of possession in addition to the
// token. The only proof available over MQTT is a client certificate [RFC 8705, 3.1].
func checkConfirmation(r *Request, claims jwt.MapClaims) error {
	if claims["cnf"] == nil {
		return nil
	}

	// Any further member demands a proof that would go unchecked.
	cnf, _ := claims["cnf"].(map[string]any)
	want, ok := cnf["x5t#S256"].(string)
	if !ok || len(cnf) != 1 {
		return errors.New("claim cnf: only x5t#S256 is supported")
	}

	if cert := r.Certificate(); cert != nil {
		if sum := sha256.Sum256(cert.Raw); base64.RawURLEncoding.EncodeToString(sum[:]) == want {
			return nil
		}
	}
	return errors.New("claim cnf: the token is bound to a certificate that the client did not present")
}

// LooksLikeToken reports whether s may be a JSON Web Token, which must stay out of logs.
func LooksLikeToken(s string) bool { return strings.Contains(s, "eyJ") && strings.Count(s, ".") >= 2 }
