/* An echo server that starts quickly even under emulation. Each byte is a request.
 *
 *     server          serves on port 80
 *     server check    exits with code 0 if the server accepts connections
 *
 * The compiler's command line defines LISTEN_MS and STOP_MS; see `cases.py`.
 */
#include <arpa/inet.h>
#include <err.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

enum { PORT = 80, MAX_SOCKETS = 512 };

static void exit_now(int signal_number) {
    _exit(0);
}

static void exit_soon(int signal_number) {
    signal(SIGALRM, exit_now);
    ualarm(STOP_MS * 1000, 0);
}

/* Send back the bytes that have arrived. Return 0 if the connection has ended. */
static int echo(int connection) {
    char bytes[256];
    ssize_t count = read(connection, bytes, sizeof bytes);
    return count > 0 && send(connection, bytes, count, MSG_NOSIGNAL) == count;
}

static _Noreturn void serve(int listener) {
    struct pollfd sockets[MAX_SOCKETS] = {{.fd = listener, .events = POLLIN}};
    int count = 1;
    for (;;) {
        if (poll(sockets, count, -1) < 0)
            continue; /* A signal has arrived. */
        for (int i = count - 1; i > 0; i--) {
            if (sockets[i].revents && !echo(sockets[i].fd)) {
                close(sockets[i].fd);
                sockets[i] = sockets[--count];
            }
        }
        if (count == MAX_SOCKETS)
            errx(1, "too many connections");
        if (sockets[0].revents)
            sockets[count++] = (struct pollfd){.fd = accept(listener, NULL, NULL), .events = POLLIN};
    }
}

int main(int argc, char **argv) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(PORT)};
    int tcp = socket(AF_INET, SOCK_STREAM, 0);
    if (argc > 1) {
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        return connect(tcp, (struct sockaddr *)&address, sizeof address) != 0;
    }
    signal(SIGTERM, exit_soon);
    usleep(LISTEN_MS * 1000);
    if (bind(tcp, (struct sockaddr *)&address, sizeof address) || listen(tcp, SOMAXCONN))
        err(1, "can't listen on port %d", PORT);
    serve(tcp);
}
