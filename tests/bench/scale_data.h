/*
 * Generates the keys and values of the scale benchmark. Each depends only on its number.
 *
 * An object is a Kubernetes ConfigMap in the format that kube-apiserver stores. It holds a manifest
 * with a fixed vocabulary, and with random names, digests and addresses. Other keys hold a short
 * JSON record.
 */
#ifndef METASTORE_TESTS_BENCH_SCALE_DATA_H
#define METASTORE_TESTS_BENCH_SCALE_DATA_H

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    SCALE_KEY_BYTES_MAX = 96,
    SCALE_VALUE_BYTES_MAX = 1 << 20,
    SCALE_NAMESPACES = 1000,
    /* A value of at least this size is an object. */
    SCALE_OBJECT_BYTES_MIN = 1000,
    /* Upper bound on what the generator writes beyond the size of a value. */
    SCALE_SLACK_BYTES = 2048,
};

#define SCALE_PREFIX     "/registry/configmaps/"
#define SCALE_PREFIX_END "/registry/configmaps0"

/* Returns the next number of the SplitMix64 sequence. Different states give different numbers. */
static inline uint64_t scale_random(uint64_t *state)
{
    uint64_t z = *state += UINT64_C(0x9e3779b97f4a7c15);

    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return z ^ z >> 31;
}

/* Writes key `number` and returns its length. Consecutive numbers give scattered keys. */
static inline size_t scale_key(uint64_t number, char dst[SCALE_KEY_BYTES_MAX])
{
    const uint64_t id = scale_random(&number);

    return (size_t)snprintf(dst, SCALE_KEY_BYTES_MAX, SCALE_PREFIX "team-%03u/app-%016" PRIx64,
                            (unsigned)(id % SCALE_NAMESPACES), id);
}

/* Copies `pattern`. Replaces # with a hex digit, % with a decimal digit and @ with a word. */
static inline char *scale_expand(char *at, const char *pattern, uint64_t *state)
{
    static const char *const words[] = {"billing", "cache",  "checkout", "frontend", "gateway",
                                        "ingest",  "ledger", "metrics",  "orders",   "profile",
                                        "proxy",   "queue",  "search",   "session",  "worker"};

    for (;;) {
        const size_t plain_bytes = strcspn(pattern, "#%@");

        memcpy(at, pattern, plain_bytes);
        at += plain_bytes;
        pattern += plain_bytes;
        if (*pattern == '\0') {
            return at;
        }
        if (*pattern == '@') {
            at = stpcpy(at, words[scale_random(state) % (sizeof(words) / sizeof(words[0]))]);
        } else {
            *at++ = "0123456789abcdef"[scale_random(state) % (*pattern == '#' ? 16 : 10)];
        }
        pattern++;
    }
}

/* Fills `dst` with len_bytes of a manifest. May write SCALE_SLACK_BYTES more. */
static inline void scale_manifest(char *dst, size_t len_bytes, uint64_t *state)
{
    static const char *const sections[] = {
        "      - name: @-@\n        image: registry.example.com/@/@:1.%%.%\n"
        "        imagePullPolicy: IfNotPresent\n        terminationMessagePolicy: File\n"
        "        terminationMessagePath: /dev/termination-log\n",
        "        - name: @_URL\n          value: http://@.@.svc.cluster.local:80%%\n",
        "        - name: @_TOKEN\n          valueFrom:\n            secretKeyRef:\n"
        "              name: @-credentials-#####\n              key: token\n",
        "        resources:\n          limits:\n            cpu: %00m\n            memory: %%0Mi\n"
        "          requests:\n            cpu: %0m\n            memory: %%Mi\n",
        "        readinessProbe:\n          failureThreshold: 3\n          httpGet:\n"
        "            path: /healthz\n            port: 808%\n            scheme: HTTP\n"
        "          periodSeconds: 10\n          successThreshold: 1\n          timeoutSeconds: 1\n",
        "        volumeMounts:\n        - name: kube-api-access-#####\n          readOnly: true\n"
        "          mountPath: /var/run/secrets/kubernetes.io/serviceaccount\n",
        "  - lastProbeTime: null\n    lastTransitionTime: \"2025-03-1%T0%:1%:2%Z\"\n"
        "    status: \"True\"\n    type: ContainersReady\n",
        "  - apiVersion: apps/v1\n    blockOwnerDeletion: true\n    controller: true\n"
        "    kind: ReplicaSet\n    name: @-#####\n    uid: ########-####-4###-a###-############\n",
        "          k:{\"name\":\"@\"}:\n            .: {}\n            f:image: {}\n"
        "            f:imagePullPolicy: {}\n            f:name: {}\n            f:resources:\n"
        "              .: {}\n              f:limits: {}\n              f:requests: {}\n"
        "            f:terminationMessagePath: {}\n            f:terminationMessagePolicy: {}\n",
        "        securityContext:\n          allowPrivilegeEscalation: false\n"
        "          capabilities:\n            drop:\n            - ALL\n"
        "          readOnlyRootFilesystem: true\n          runAsNonRoot: true\n",
    };
    const size_t count = sizeof(sections) / sizeof(sections[0]);

    for (char *at = dst; at < dst + len_bytes;) {
        at = scale_expand(at, sections[scale_random(state) % count], state);
    }
}

/* Writes the tag and a 3-byte length of a protobuf field, and returns the start of its content. */
static inline char *scale_field(char *at, unsigned number, size_t len_bytes)
{
    *at++ = (char)(number << 3 | 2);
    *at++ = (char)(len_bytes | 0x80);
    *at++ = (char)(len_bytes >> 7 | 0x80);
    *at++ = (char)(len_bytes >> 14);
    return at;
}

/* Writes a protobuf field that holds `text`, and returns the end of the field. */
static inline char *scale_text_field(char *at, unsigned number, const char *text, size_t len_bytes)
{
    return (char *)memcpy(scale_field(at, number, len_bytes), text, len_bytes) + len_bytes;
}

/* Writes a value of len_bytes for `key`. May write SCALE_SLACK_BYTES more. */
static inline void scale_value(uint64_t seed, const char *key, char *dst, size_t len_bytes)
{
    static const char start[] = "k8s\0\x0a\x0f\x0a\x02v1\x12\x09"
                                "ConfigMap";
    const char *namespace = key + strlen(SCALE_PREFIX);
    const char *name = strchr(namespace, '/') + 1;
    const char *const end = dst + len_bytes;
    uint64_t state = scale_random(&seed);
    char *metadata;
    char *at = dst;

    if (len_bytes < SCALE_OBJECT_BYTES_MIN) {
        while (at < end) {
            at = scale_expand(at,
                              "{\"holder\":\"@-########\",\"address\":\"10.%%.%%.%%\","
                              "\"renewed\":\"2025-03-1%T0%:1%:2%Z\",\"state\":\"active\"}",
                              &state);
        }
        return;
    }
    at = (char *)memcpy(at, start, sizeof(start) - 1) + sizeof(start) - 1;
    metadata = scale_field(at, 2, (size_t)(end - at) - 4); /* Unknown.raw */
    at = scale_text_field(metadata + 4, 1, name, strlen(name));
    at = scale_text_field(at, 3, namespace, (size_t)(name - 1 - namespace));
    at = scale_expand(scale_field(at, 5, 36), "########-####-4###-a###-############", &state);
    (void)scale_field(metadata, 1, (size_t)(at - metadata) - 4);
    at = scale_field(at, 2, (size_t)(end - at) - 4); /* one entry of ConfigMap.data */
    at = scale_text_field(at, 1, "manifest", strlen("manifest"));
    at = scale_field(at, 2, (size_t)(end - at) - 4);
    scale_manifest(at, (size_t)(end - at), &state);
}

#endif
