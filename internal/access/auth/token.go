package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Token authenticates a client by a JSON Web Token. The principal is one of the token's claims, and
// the identity expires with the token.
type Token struct {
	Sources    []KeySource
	InUsername bool    // read the token from the user name instead of the password
	UserClaim  string  // the claim that holds the principal
	Claims     []Claim // claims that every token must have
}

// Claim is a required claim. ${clientid} and ${username} in Value are replaced by the values from
// the CONNECT.
type Claim struct{ Name, Value string }

// ParseClaims parses name=value pairs.
func ParseClaims(pairs []string) (all []Claim) {
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		all = append(all, Claim{Name: name, Value: value})
	}
	return all
}

// IsFixed is false if the client can choose the value, and thereby match a token for any service.
func (c Claim) IsFixed() bool { return !strings.HasPrefix(c.Value, "${") }

// leeway is the tolerated clock skew.
const leeway = 30 * time.Second

// Authenticate implements Authenticator. A client that does not send a token is left to the next
// method. If the client does send a token, no other method is tried.
func (t *Token) Authenticate(r *Request) (Identity, Result) {
	text := string(r.Password)
	if t.InUsername {
		text = r.Username
	}
	text = strings.TrimSpace(text) // a token that was read from a file often ends with a newline
	claims := jwt.MapClaims{}
	token, _, err := jwt.NewParser(jwt.WithJSONNumber()).ParseUnverified(text, claims)
	switch {
	case errors.Is(err, jwt.ErrTokenMalformed):
		return Identity{Err: errors.New("no token")}, NotKnown
	case err != nil:
		return Identity{Err: err}, BadToken
	// the crit header lists extensions that the recipient must support
	case token.Header["crit"] != nil:
		return Identity{Err: errors.New("the token has a crit header, which is not supported")}, BadToken
	}
	k, err := t.verify(token)
	switch {
	case errors.Is(err, errNoKeys):
		return Identity{Err: err}, KeysUnavailable
	case err != nil:
		return Identity{Err: err}, BadToken
	}
	if err := jwt.NewValidator(jwt.WithExpirationRequired(), jwt.WithLeeway(leeway)).Validate(claims); err != nil {
		if errors.Is(err, jwt.ErrTokenExpired) {
			return Identity{Err: err}, TokenExpired
		}
		return Identity{Err: err}, BadToken
	}
	err = errors.Join(checkType(token, claims), checkKeyIssuer(k, claims), checkConfirmation(r, claims), t.checkAudience(claims))
	if err != nil {
		return Identity{Err: err}, BadToken
	}
	who, err := t.identify(r, claims)
	if err != nil {
		return Identity{Err: err}, BadToken
	}
	who.StillValid = func() bool { return !k.removed.Load() }
	return who, Allowed
}

// checkAudience rejects a token that names its recipients if the broker has no such name
// [RFC 7519, 4.1.3]. Otherwise identify compares the names.
func (t *Token) checkAudience(claims jwt.MapClaims) error {
	isPinned := slices.ContainsFunc(t.Claims, func(c Claim) bool { return c.Name == "aud" && c.IsFixed() })
	if claims["aud"] == nil || isPinned {
		return nil
	}
	return fmt.Errorf("the token is meant for %.100q: if that is this broker, add aud=THAT-NAME to jwtClaims", fmt.Sprint(claims["aud"]))
}

var errNoKeys = errors.New("the token keys are unavailable")

// verify checks the token's signature and returns the key that matches it.
func (t *Token) verify(token *jwt.Token) (*key, error) {
	signed := token.Raw[:strings.LastIndexByte(token.Raw, '.')]
	id, _ := token.Header["kid"].(string)
	method := token.Method.Alg()

	var unavailable error
	for _, s := range t.Sources {
		keys, err := s.Keys(id)
		if err != nil {
			unavailable = fmt.Errorf("%w: %w", errNoKeys, err)
			continue
		}
		for _, k := range keys.all {
			// The token chooses its method, and a public key must not pass for an HMAC secret.
			allowsMethod := slices.Contains(k.methods, method)
			fitsID := id == "" || k.id == "" || id == k.id
			if allowsMethod && fitsID && token.Method.Verify(signed, token.Signature, k.value) == nil {
				return k, nil
			}
		}
	}

	if unavailable != nil {
		return nil, unavailable
	}
	return nil, fmt.Errorf("no key matches the signature (alg %s, kid %q)", method, id)
}

// identify checks the required claims and builds the client's identity from the token.
func (t *Token) identify(r *Request, claims jwt.MapClaims) (who Identity, err error) {
	switch name := findClaim(claims, t.UserClaim).(type) {
	case string:
		who.Principal = name
	case json.Number:
		who.Principal = name.String()
	}
	if err := CheckPrincipal(who.Principal); err != nil {
		return Identity{}, fmt.Errorf("claim %s: %w", t.UserClaim, err)
	}
	for _, c := range t.Claims {
		want, ok := c.expand(r)
		if !ok || !claimMatches(c.Name, findClaim(claims, c.Name), want) {
			return Identity{}, fmt.Errorf("claim %s does not match jwtClaims", c.Name)
		}
	}
	end, err := claims.GetExpirationTime()
	if err != nil {
		return Identity{}, err
	}
	who.Expires = end.Add(leeway)
	who.Rules, err = ParseRules(claims, r, "token of "+who.Principal)
	return who, err
}

// expand returns Value with the client's values substituted. ok is false if a placeholder would be
// empty, because a client could then match "fleet${username}" with a token for "fleet".
func (c Claim) expand(r *Request) (value string, ok bool) {
	lacksUsername := strings.Contains(c.Value, "${username}") && r.Username == ""
	lacksClientID := strings.Contains(c.Value, "${clientid}") && r.ClientID == ""
	if lacksUsername || lacksClientID {
		return "", false
	}
	return strings.NewReplacer("${clientid}", r.ClientID, "${username}", r.Username).Replace(c.Value), true
}
