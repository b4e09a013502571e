// A tunnel carries its standard input and output over TLS, on the connected socket that it
// inherits as descriptor 3. Its arguments are a CA in DER format, and the host to verify.
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { BROKER = 3 };

static void check(const char *step, int error) {
	if (error != 0) {
		fprintf(stderr, "%s: error %d\n", step, error);
		exit(1);
	}
}

static size_t read_file(const char *path, unsigned char *buf, size_t size) {
	ssize_t n = read(open(path, O_RDONLY), buf, size);
	check(path, n <= 0);
	return n;
}

// transferred takes the result of read or write, and exits once either side has closed.
static size_t transferred(ssize_t n) {
	if (n <= 0) {
		exit(0);
	}
	return n;
}

// has_input waits for either side, and reports whether standard input is readable.
static int has_input(void) {
	struct pollfd fds[] = {{STDIN_FILENO, POLLIN, 0}, {BROKER, POLLIN, 0}};
	check("poll", poll(fds, 2, -1) < 0);
	return fds[0].revents != 0;
}
