/* Stands in for name servers. Load it with LD_PRELOAD. Each name that ends with ".test" has the one or two addresses in the file that
 * the variable NAMES names. Without that file, the name servers are down. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    typeof(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    const char *end = name ? strrchr(name, '.') : nullptr;
    if (!end || strcmp(end, ".test") != 0) {
        return real(name, service, hints, found);
    }
    FILE *file = fopen(getenv("NAMES"), "r");
    if (!file) {
        return EAI_AGAIN;
    }
    char first[64], second[64];
    int count = fscanf(file, "%63s %63s", first, second);
    fclose(file);
    int error = count >= 1 ? real(first, service, hints, found) : EAI_NONAME;
    if (error || count < 2) {
        return error;
    }
    while (*found) {
        found = &(*found)->ai_next;
    }
    return real(second, service, hints, found);
}
