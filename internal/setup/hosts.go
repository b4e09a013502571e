package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/net/idna"
)

// lookupTimeout limits the wait for DNS, which a new machine may not have yet.
const lookupTimeout = time.Second

// maxNameLength is the limit of a DNS name (RFC 1035).
const maxNameLength = 253

// A last label that is a number would make a mistyped address pass as a name.
var dnsName = regexp.MustCompile(`^(\*\.)?([a-z0-9_][a-z0-9_-]{0,62}\.)*[0-9]*[a-z_][a-z0-9_-]{0,62}$`)

// ParseHost returns a DNS name or an IP address in the form that a certificate lists.
func ParseHost(text string) (string, error) {
	const want = "want the name or IP address that clients connect to"
	if strings.ContainsAny(text, "@?") { // the text may contain a password, so it is not repeated
		return "", errors.New("has parts of a URL: " + want + ", without a scheme, user or query")
	}

	name, isValid := toASCII(strings.TrimSpace(text))
	name = strings.TrimSuffix(name, ".")
	addr, err := netip.ParseAddr(strings.Trim(name, "[] "))
	isAddress := err == nil
	_, _, err = net.SplitHostPort(name)
	hasPort := err == nil

	var cause string
	switch {
	case addr.IsUnspecified():
		cause = "stands for all interfaces"
	case strings.Contains(name, "://") || hasPort:
		return "", fmt.Errorf("%q: %s, without a scheme or port", text, want)
	case isAddress:
		return addr.WithZone("").Unmap().String(), nil
	case name == "":
		cause = "is empty"
	case strings.Contains(name, "/"):
		cause = "has a path or a network prefix"
	case strings.Contains(name, ":") || strings.Trim(name, "0123456789.") == "":
		cause = "is not a valid IP address"
	case strings.Contains(strings.TrimPrefix(name, "*."), "*"):
		cause = "has a wildcard other than a leading *. before a domain"
	case !isValid || strings.ContainsFunc(name, isForeignToNames):
		cause = "has a character that DNS does not allow there"
	case len(name) > maxNameLength:
		cause = fmt.Sprintf("is longer than %d characters", maxNameLength)
	case !dnsName.MatchString(name):
		cause = "has a label that is empty, too long, or begins with a hyphen, or it ends with a number"
	default:
		return name, nil
	}
	return "", fmt.Errorf("%q %s: %s", text, cause, want)
}

// toASCII returns a name as clients send it: in lower case, with Punycode for international labels.
func toASCII(text string) (name string, isValid bool) {
	if !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		return strings.ToLower(text), true
	}

	// The strict rules would refuse underscores and wildcards.
	profile := idna.New(idna.MapForLookup(), idna.BidiRule(), idna.StrictDomainName(false))
	// IDNA would also encode the typographic quotes and dashes of a pasted command.
	mapped, err := profile.ToUnicode(text)
	if err != nil || strings.ContainsFunc(mapped, isForeignToNames) {
		return text, false
	}
	name, err = profile.ToASCII(mapped)
	return name, err == nil
}

func isForeignToNames(r rune) bool {
	return !unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit) && !strings.ContainsRune("-_.*", r)
}

// MachineHosts returns the addresses and names of this machine. The first is the most likely to
// work from another machine.
func MachineHosts() []string {
	hostname, _ := os.Hostname()          // the addresses are enough
	interfaces, _ := net.InterfaceAddrs() // so are the names
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	qualified, _ := net.DefaultResolver.LookupCNAME(ctx, hostname) // there may be none
	return listHosts(hostname, qualified, interfaces)
}

func listHosts(hostname, qualified string, interfaces []net.Addr) (hosts []string) {
	var v4, v6 []string
	for _, a := range interfaces {
		switch prefix, err := netip.ParsePrefix(a.String()); {
		case err != nil || !prefix.Addr().IsGlobalUnicast():
		case prefix.Addr().Is4():
			v4 = append(v4, prefix.Addr().String())
		default:
			v6 = append(v6, prefix.Addr().String())
		}
	}
	short, _, _ := strings.Cut(hostname, ".")
	names := []string{hostname, qualified, short}
	if short != "localhost" {
		names = append(names, short+".local") // multicast DNS
	}
	for _, text := range slices.Concat(v4, names, v6, []string{"localhost", "127.0.0.1", "::1"}) {
		if host, err := ParseHost(text); err == nil {
			hosts = Merge(hosts, []string{host})
		}
	}
	return hosts
}

// Merge returns the hosts of both lists, in order and without repetition.
func Merge(first, second []string) (hosts []string) {
	for _, host := range slices.Concat(first, second) {
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
