openapi: 3.1.0
info:
  title: kvorum
  version: 0.5.0
  description: 'A Raft-replicated key-value store. Every node answers every request.


    Writes are answered when they are **applied**; reads are linearizable unless they ask not to be.

    Every 4xx, 503 and 507 means **certainly not applied**; only a 504, a 500 or a broken connection

    leaves the outcome of a write unknown. Then look at `/command/{id}`, or send the same request again

    under the same `Idempotency-Key`: it is applied once at most.


    Errors are problem details (RFC 9457) with the field `error` beside:


    | status | type | title |

    |---|---|---|

    | 400 | `urn:kvorum:problem:future-revision` | Future revision |

    | 400 | `urn:kvorum:problem:invalid-request` | Invalid request |

    | 400 | `urn:kvorum:problem:malformed-json` | Malformed JSON |

    | 400 | `urn:kvorum:problem:too-many-keys` | Too many keys |

    | 401 | `urn:kvorum:problem:unauthenticated` | Not signed in |

    | 403 | `urn:kvorum:problem:foreign-page` | Page of another site |

    | 403 | `urn:kvorum:problem:internal-key` | Internal key |

    | 403 | `urn:kvorum:problem:permission-denied` | Permission denied |

    | 403 | `urn:kvorum:problem:unknown-host` | Unknown host name |

    | 404 | `urn:kvorum:problem:key-not-found` | Key not found |

    | 404 | `urn:kvorum:problem:lease-not-found` | Lease not found |

    | 404 | `urn:kvorum:problem:unknown-member` | Unknown member |

    | 404 | `urn:kvorum:problem:unknown-route` | Unknown route |

    | 405 | `urn:kvorum:problem:method-not-allowed` | Method not allowed |

    | 409 | `urn:kvorum:problem:conflict` | Conflict |

    | 409 | `urn:kvorum:problem:user-change-refused` | Change of users refused |

    | 409 | `urn:kvorum:problem:value-mismatch` | Old value does not match |

    | 410 | `urn:kvorum:problem:compacted` | Compacted |

    | 412 | `urn:kvorum:problem:precondition-failed` | Precondition failed |

    | 413 | `urn:kvorum:problem:too-large` | Too large |

    | 415 | `urn:kvorum:problem:unsupported-media-type` | Unsupported media type |

    | 429 | `urn:kvorum:problem:overloaded` | Overloaded |

    | 500 | `urn:kvorum:problem:internal-error` | Internal error |

    | 501 | `urn:kvorum:problem:unknown-transfer-coding` | Unknown transfer coding |

    | 503 | `urn:kvorum:problem:no-leader` | No leader |

    | 503 | `urn:kvorum:problem:not-ready` | Not ready |

    | 503 | `urn:kvorum:problem:rejected` | Rejected |

    | 504 | `urn:kvorum:problem:change-unconfirmed` | Change not confirmed |

    | 504 | `urn:kvorum:problem:outcome-unknown` | Outcome unknown |

    | 507 | `urn:kvorum:problem:full` | Store full |

    '
  license:
    name: Apache 2.0
    identifier: Apache-2.0
servers:
- url: ..
  description: The node that serves this document.
tags:
- name: keys
  description: Read and write keys.
- name: watch
  description: Be told of changes.
- name: leases
  description: Let keys end with whoever put them.
- name: locks
  description: One at a time, in order, with fencing tokens.
- name: elections
  description: One leader at a time.
- name: commands
  description: Find out what became of a request.
- name: users
  description: Sign in; say who may do what.
- name: cluster
  description: Look into the cluster, and change it.
- name: operations
  description: Probes, metrics, history and backups.
security:
- {}
- token: []
- password: []
paths:
  /key/{key}:
    get:
      tags:
      - keys
      operationId: getKey
      summary: Read a key
      description: 'Linearizable unless `consistency=stale`. With `Prefer: respond-async` the value is
        fetched from `/command/{requestId}` on the same node. With an `Accept` header that leaves no room
        for JSON, for example `application/octet-stream`, the answer is the value itself: JSON text, or
        the bytes with the media type under which they were stored.'
      responses:
        '200':
          description: The value.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReadAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                revision: 42
                value:
                  colour: green
                createRevision: 7
                modRevision: 42
                version: 3
            '*/*':
              schema: {}
              example:
                colour: green
          headers:
            ETag:
              $ref: '#/components/headers/ETag'
            Kvorum-Revision:
              $ref: '#/components/headers/KeyStoreRevision'
            Kvorum-Mod-Revision:
              $ref: '#/components/headers/KeyModRevision'
            Kvorum-Create-Revision:
              $ref: '#/components/headers/KeyCreateRevision'
            Kvorum-Version:
              $ref: '#/components/headers/KeyVersion'
        '202':
          description: 'Taken, because of `Prefer: respond-async`; not yet committed.'
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
            Preference-Applied:
              $ref: '#/components/headers/PreferenceApplied'
        '304':
          description: The client has this state already (`If-None-Match`).
          headers:
            ETag:
              $ref: '#/components/headers/ETag'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: consistency='strong' is unknown; choose linearizable or stale
                instance: /key/colour
                error: consistency='strong' is unknown; choose linearizable or stale
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /key/colour
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: A key is the store's own (EXECUTED_COMMANDS_KEY).
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-key
                title: Internal key
                status: 403
                detail: cannot get value of internal key
                instance: /key/_executed
                error: cannot get value of internal key
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such key.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:key-not-found
                title: Key not found
                status: 404
                detail: key "colour" doesn't exist
                instance: /key/colour
                error: key "colour" doesn't exist
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: false
                revision: 42
                message: key not found
        '410':
          description: The state of that revision is forgotten; `oldestRevision` is the first that is
            left.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:compacted
                title: Compacted
                status: 410
                detail: revision 12 is compacted; the oldest one left is 9001
                instance: /key/colour
                error: revision 12 is compacted; the oldest one left is 9001
                isLeader: true
                leaderId: Node-1
                oldestRevision: 9001
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the key has 2048 bytes; at most 1024 are allowed
                instance: /key/colour
                error: the key has 2048 bytes; at most 1024 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /key/colour
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /key/colour
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /key/colour
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/Key'
      - $ref: '#/components/parameters/Consistency'
      - $ref: '#/components/parameters/AtRevision'
      - $ref: '#/components/parameters/IfNoneMatchRead'
      - $ref: '#/components/parameters/IdempotencyKey'
      - $ref: '#/components/parameters/Prefer'
    put:
      tags:
      - keys
      operationId: putKeyAgain
      summary: Set a key (same as POST, or to bytes)
      description: 'Stores a value, whatever the key held before. Answers when the write is applied. A
        body of any other type than JSON is the value itself, and is given back as it is; a form is refused.
        A body of a `+json` type is understood like `application/json`: bytes get such a type by `contentType`
        beside `valueBase64`.'
      responses:
        '200':
          description: Applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                revision: 42
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '202':
          description: 'Taken, because of `Prefer: respond-async`; not yet committed.'
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
            Preference-Applied:
              $ref: '#/components/headers/PreferenceApplied'
        '400':
          description: The key, a parameter, a header or the body cannot be understood; `position` says
            where the body stops being JSON. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:malformed-json
                title: Malformed JSON
                status: 400
                detail: 'the body is not valid JSON: trailing comma in object at byte 12 (line 1, column
                  13); expected {"value": any JSON}'
                instance: /key/colour
                error: 'the body is not valid JSON: trailing comma in object at byte 12 (line 1, column
                  13); expected {"value": any JSON}'
                isLeader: true
                leaderId: Node-1
                position:
                  byte: 12
                  line: 1
                  column: 13
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /key/colour
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: A key is the store's own (EXECUTED_COMMANDS_KEY).
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-key
                title: Internal key
                status: 403
                detail: cannot get value of internal key
                instance: /key/_executed
                error: cannot get value of internal key
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /key/colour
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '409':
          description: It is unknown what became of an earlier attempt under the same Idempotency-Key.
            Nothing was applied now.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: an earlier attempt may have been applied and forgotten
                instance: /key/colour
                error: an earlier attempt may have been applied and forgotten
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '412':
          description: If-Match or If-None-Match does not hold. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:precondition-failed
                title: Precondition failed
                status: 412
                detail: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                instance: /key/colour
                error: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: false
                revision: 42
                message: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                modRevision: 42
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: value has 2000000 bytes; a value may have at most 1572864
                instance: /key/colour
                error: value has 2000000 bytes; a value may have at most 1572864
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /key/colour
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /key/colour
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /key/colour
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /key/colour
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /key/colour
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
        '507':
          description: The store is at its quota, or there is no room for this much. `detail` says how
            much is used. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:full
                title: Store full
                status: 507
                detail: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                instance: /key/colour
                error: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
      parameters:
      - $ref: '#/components/parameters/Key'
      - $ref: '#/components/parameters/LeaseOfKey'
      - $ref: '#/components/parameters/TtlSeconds'
      - $ref: '#/components/parameters/IfMatch'
      - $ref: '#/components/parameters/IfNoneMatch'
      - $ref: '#/components/parameters/Previous'
      - $ref: '#/components/parameters/IdempotencyKey'
      - $ref: '#/components/parameters/Prefer'
      requestBody:
        required: true
        description: JSON in UTF-8 (RFC 8259); a value may have VALUE_BYTES_MAX bytes (1.5 MiB unless
          configured) and 100 levels of nesting. It is stored as it was sent.
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PutBody'
            example:
              value:
                colour: green
          application/octet-stream:
            schema:
              type: string
              format: binary
            example: any bytes
    post:
      tags:
      - keys
      operationId: putKey
      summary: Set a key
      description: Stores a value, whatever the key held before. Answers when the write is applied.
      responses:
        '200':
          description: Applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                revision: 42
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '202':
          description: 'Taken, because of `Prefer: respond-async`; not yet committed.'
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
            Preference-Applied:
              $ref: '#/components/headers/PreferenceApplied'
        '400':
          description: The key, a parameter, a header or the body cannot be understood; `position` says
            where the body stops being JSON. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:malformed-json
                title: Malformed JSON
                status: 400
                detail: 'the body is not valid JSON: trailing comma in object at byte 12 (line 1, column
                  13); expected {"value": any JSON}'
                instance: /key/colour
                error: 'the body is not valid JSON: trailing comma in object at byte 12 (line 1, column
                  13); expected {"value": any JSON}'
                isLeader: true
                leaderId: Node-1
                position:
                  byte: 12
                  line: 1
                  column: 13
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /key/colour
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: A key is the store's own (EXECUTED_COMMANDS_KEY).
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-key
                title: Internal key
                status: 403
                detail: cannot get value of internal key
                instance: /key/_executed
                error: cannot get value of internal key
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /key/colour
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '409':
          description: It is unknown what became of an earlier attempt under the same Idempotency-Key.
            Nothing was applied now.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: an earlier attempt may have been applied and forgotten
                instance: /key/colour
                error: an earlier attempt may have been applied and forgotten
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '412':
          description: If-Match or If-None-Match does not hold. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:precondition-failed
                title: Precondition failed
                status: 412
                detail: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                instance: /key/colour
                error: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: false
                revision: 42
                message: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                modRevision: 42
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: value has 2000000 bytes; a value may have at most 1572864
                instance: /key/colour
                error: value has 2000000 bytes; a value may have at most 1572864
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /key/colour
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /key/colour
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /key/colour
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /key/colour
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /key/colour
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
        '507':
          description: The store is at its quota, or there is no room for this much. `detail` says how
            much is used. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:full
                title: Store full
                status: 507
                detail: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                instance: /key/colour
                error: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
      parameters:
      - $ref: '#/components/parameters/Key'
      - $ref: '#/components/parameters/LeaseOfKey'
      - $ref: '#/components/parameters/TtlSeconds'
      - $ref: '#/components/parameters/IfMatch'
      - $ref: '#/components/parameters/IfNoneMatch'
      - $ref: '#/components/parameters/Previous'
      - $ref: '#/components/parameters/IdempotencyKey'
      - $ref: '#/components/parameters/Prefer'
      requestBody:
        required: true
        description: JSON in UTF-8 (RFC 8259); a value may have VALUE_BYTES_MAX bytes (1.5 MiB unless
          configured) and 100 levels of nesting. It is stored as it was sent.
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PutBody'
            example:
              value:
                colour: green
    patch:
      tags:
      - keys
      operationId: compareAndSetKey
      summary: Compare and set
      description: Stores `newValue` if the key holds `oldValue`. Values are compared deeply; numbers
        as numbers (`1` equals `1.0`), objects whatever the order of their members. The key stays in its
        lease.
      responses:
        '200':
          description: Applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                revision: 42
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '202':
          description: 'Taken, because of `Prefer: respond-async`; not yet committed.'
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
            Preference-Applied:
              $ref: '#/components/headers/PreferenceApplied'
        '400':
          description: The key, a parameter, a header or the body cannot be understood; `position` says
            where the body stops being JSON. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:malformed-json
                title: Malformed JSON
                status: 400
                detail: 'the body is not valid JSON: trailing comma in object at byte 12 (line 1, column
                  13); expected {"value": any JSON}'
                instance: /key/colour
                error: 'the body is not valid JSON: trailing comma in object at byte 12 (line 1, column
                  13); expected {"value": any JSON}'
                isLeader: true
                leaderId: Node-1
                position:
                  byte: 12
                  line: 1
                  column: 13
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /key/colour
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: A key is the store's own (EXECUTED_COMMANDS_KEY).
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-key
                title: Internal key
                status: 403
                detail: cannot get value of internal key
                instance: /key/_executed
                error: cannot get value of internal key
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such key.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:key-not-found
                title: Key not found
                status: 404
                detail: key "colour" doesn't exist
                instance: /key/colour
                error: key "colour" doesn't exist
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: false
                revision: 42
                message: key "colour" doesn't exist
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '409':
          description: The key holds something else, perhaps bytes that are not JSON. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:value-mismatch
                title: Old value does not match
                status: 409
                detail: old value does not match
                instance: /key/colour
                error: old value does not match
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: false
                revision: 42
                message: old value does not match
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '412':
          description: If-Match or If-None-Match does not hold. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:precondition-failed
                title: Precondition failed
                status: 412
                detail: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                instance: /key/colour
                error: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: false
                revision: 42
                message: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                modRevision: 42
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: value has 2000000 bytes; a value may have at most 1572864
                instance: /key/colour
                error: value has 2000000 bytes; a value may have at most 1572864
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /key/colour
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /key/colour
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /key/colour
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /key/colour
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /key/colour
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
        '507':
          description: The store is at its quota, or there is no room for this much. `detail` says how
            much is used. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:full
                title: Store full
                status: 507
                detail: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                instance: /key/colour
                error: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
      parameters:
      - $ref: '#/components/parameters/Key'
      - $ref: '#/components/parameters/IfMatch'
      - $ref: '#/components/parameters/Previous'
      - $ref: '#/components/parameters/IdempotencyKey'
      - $ref: '#/components/parameters/Prefer'
      requestBody:
        required: true
        description: JSON in UTF-8 (RFC 8259); a value may have VALUE_BYTES_MAX bytes (1.5 MiB unless
          configured) and 100 levels of nesting. It is stored as it was sent.
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/SwapBody'
            example:
              oldValue:
                colour: green
              newValue:
                colour: red
    delete:
      tags:
      - keys
      operationId: deleteKey
      summary: Delete a key
      description: Answers when the deletion is applied.
      responses:
        '200':
          description: Applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WriteAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: true
                message: success
                revision: 42
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '202':
          description: 'Taken, because of `Prefer: respond-async`; not yet committed.'
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
            Preference-Applied:
              $ref: '#/components/headers/PreferenceApplied'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: consistency='strong' is unknown; choose linearizable or stale
                instance: /key/colour
                error: consistency='strong' is unknown; choose linearizable or stale
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /key/colour
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: A key is the store's own (EXECUTED_COMMANDS_KEY).
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-key
                title: Internal key
                status: 403
                detail: cannot get value of internal key
                instance: /key/_executed
                error: cannot get value of internal key
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such key.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:key-not-found
                title: Key not found
                status: 404
                detail: key "colour" doesn't exist
                instance: /key/colour
                error: key "colour" doesn't exist
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: false
                revision: 42
                message: key "colour" doesn't exist
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '409':
          description: It is unknown what became of an earlier attempt under the same Idempotency-Key.
            Nothing was applied now.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: an earlier attempt may have been applied and forgotten
                instance: /key/colour
                error: an earlier attempt may have been applied and forgotten
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '412':
          description: If-Match or If-None-Match does not hold. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:precondition-failed
                title: Precondition failed
                status: 412
                detail: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                instance: /key/colour
                error: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                success: false
                revision: 42
                message: 'If-Match or If-None-Match does not hold: the key exists, last written at revision
                  42'
                modRevision: 42
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the key has 2048 bytes; at most 1024 are allowed
                instance: /key/colour
                error: the key has 2048 bytes; at most 1024 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /key/colour
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /key/colour
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /key/colour
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /key/colour
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/Key'
      - $ref: '#/components/parameters/IfMatch'
      - $ref: '#/components/parameters/IfNoneMatch'
      - $ref: '#/components/parameters/Previous'
      - $ref: '#/components/parameters/IdempotencyKey'
      - $ref: '#/components/parameters/Prefer'
  /keys:
    get:
      tags:
      - keys
      operationId: listKeys
      summary: List keys in order
      description: 'Page by page: `cursor` leads to the next page, and all pages of a listing show the
        store at one revision, whatever is written meanwhile and on whichever node they are read. Say
        which keys by at most one of `key`, `prefix` and `start`/`end`; without them: all.'
      responses:
        '200':
          description: A page; one level with `delimiter`; a number with `countOnly`.
          content:
            application/json:
              schema:
                anyOf:
                - $ref: '#/components/schemas/KeysAnswer'
                - $ref: '#/components/schemas/LevelAnswer'
                - $ref: '#/components/schemas/CountAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                items:
                - key: config/colour
                  value:
                    colour: green
                  createRevision: 7
                  modRevision: 42
                  version: 3
                - key: config/logo
                  valueBase64: iVBORw0KGgo=
                  contentType: image/png
                  createRevision: 40
                  modRevision: 40
                  version: 1
                  lease: worker-7
                more: true
                cursor: lQEqksQHY29uZmlnL8QHY29uZmlnMMLEC2NvbmZpZy9sb2dv
                revision: 42
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: limit='0' must be a whole number, 1 to 10000
                instance: /keys
                error: limit='0' must be a whole number, 1 to 10000
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /keys
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /keys
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '410':
          description: The state of that revision is forgotten; `oldestRevision` is the first that is
            left.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:compacted
                title: Compacted
                status: 410
                detail: revision 12 is compacted; the oldest one left is 9001
                instance: /keys
                error: revision 12 is compacted; the oldest one left is 9001
                isLeader: true
                leaderId: Node-1
                oldestRevision: 9001
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: prefix has 2048 bytes; at most 1024 are allowed
                instance: /keys
                error: prefix has 2048 bytes; at most 1024 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /keys
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /keys
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /keys
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/SelectKey'
      - $ref: '#/components/parameters/SelectPrefix'
      - $ref: '#/components/parameters/SelectStart'
      - $ref: '#/components/parameters/SelectEnd'
      - $ref: '#/components/parameters/PageLimit'
      - $ref: '#/components/parameters/PageCursor'
      - $ref: '#/components/parameters/Reverse'
      - $ref: '#/components/parameters/KeysOnly'
      - $ref: '#/components/parameters/CountOnly'
      - $ref: '#/components/parameters/PageOffset'
      - $ref: '#/components/parameters/Delimiter'
      - $ref: '#/components/parameters/Contains'
      - $ref: '#/components/parameters/Preview'
      - $ref: '#/components/parameters/AtRevision'
      - $ref: '#/components/parameters/Consistency'
      - $ref: '#/components/parameters/IdempotencyKey'
    delete:
      tags:
      - keys
      operationId: deleteKeys
      summary: Delete a range of keys
      description: All of them, or the first `limit`, at one revision. Say which by exactly one of `key`,
        `prefix` and `start`/`end`; every key of the store only with `all=true`.
      responses:
        '200':
          description: Deleted, at one revision.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/KeysDeletedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                deleted: 2
                more: false
                revision: 43
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '400':
          description: The request cannot be understood, or would delete too many keys at once. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-many-keys
                title: Too many keys
                status: 400
                detail: 'more than 10000 keys: nothing was deleted; give limit=10000 or less, and repeat
                  the request while the answer says that there are more'
                instance: /keys
                error: 'more than 10000 keys: nothing was deleted; give limit=10000 or less, and repeat
                  the request while the answer says that there are more'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /keys
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /keys
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: It is unknown what became of an earlier attempt under the same Idempotency-Key.
            Nothing was applied now.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: an earlier attempt may have been applied and forgotten
                instance: /keys
                error: an earlier attempt may have been applied and forgotten
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: prefix has 2048 bytes; at most 1024 are allowed
                instance: /keys
                error: prefix has 2048 bytes; at most 1024 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /keys
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /keys
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /keys
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /keys
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/SelectKey'
      - $ref: '#/components/parameters/SelectPrefix'
      - $ref: '#/components/parameters/SelectStart'
      - $ref: '#/components/parameters/SelectEnd'
      - $ref: '#/components/parameters/DeleteLimit'
      - $ref: '#/components/parameters/DeleteAll'
      - $ref: '#/components/parameters/IdempotencyKey'
  /history:
    get:
      tags:
      - keys
      operationId: keyHistory
      summary: What a key held before
      description: 'Its changes, deletions included, the newest first, as far as history is kept. The
        oldest one may be of a time that is forgotten: its `ageMs` is null.'
      responses:
        '200':
          description: Changes; none if the key never existed.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/HistoryAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                items:
                - revision: 57
                  deleted: true
                  ageMs: 9000
                - revision: 42
                  deleted: false
                  ageMs: 120000
                  value: green
                  createRevision: 7
                  modRevision: 42
                  version: 3
                more: true
                revision: 60
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: say whose history with key
                instance: /history
                error: say whose history with key
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /history
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /history
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '410':
          description: The state of that revision is forgotten; `oldestRevision` is the first that is
            left.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:compacted
                title: Compacted
                status: 410
                detail: revision 12 is compacted; the oldest one left is 9001
                instance: /history
                error: revision 12 is compacted; the oldest one left is 9001
                isLeader: true
                leaderId: Node-1
                oldestRevision: 9001
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: key has 2048 bytes; at most 1024 are allowed
                instance: /history
                error: key has 2048 bytes; at most 1024 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /history
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /history
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /history
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/HistoryOf'
      - $ref: '#/components/parameters/BeforeRevision'
      - $ref: '#/components/parameters/ListLimit'
      - $ref: '#/components/parameters/Preview'
      - $ref: '#/components/parameters/Consistency'
      - $ref: '#/components/parameters/IdempotencyKey'
  /txn:
    post:
      tags:
      - keys
      operationId: txn
      summary: Compare, then write and read
      description: 'If all comparisons hold, the operations of `then` are done, otherwise those of `else`:
        all of them, at one revision, or none. Reads show the store before the writes, as the comparisons
        saw it. Both ends are answered with 200: `succeeded` tells.'
      responses:
        '200':
          description: Applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TxnAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                succeeded: true
                revision: 43
                results:
                - put: {}
                - get:
                    items:
                    - key: stock/nuts
                      value: 12
                      createRevision: 7
                      modRevision: 42
                      version: 3
                    more: false
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: then[3].put.ttlSeconds must be a number, not a string
                instance: /txn
                error: then[3].put.ttlSeconds must be a number, not a string
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /txn
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: A key is the store's own (EXECUTED_COMMANDS_KEY).
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-key
                title: Internal key
                status: 403
                detail: cannot get value of internal key
                instance: /txn
                error: cannot get value of internal key
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /txn
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '409':
          description: It is unknown what became of an earlier attempt under the same Idempotency-Key.
            Nothing was applied now.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: an earlier attempt may have been applied and forgotten
                instance: /txn
                error: an earlier attempt may have been applied and forgotten
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /txn
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /txn
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /txn
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /txn
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /txn
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /txn
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
        '507':
          description: The store is at its quota, or there is no room for this much. `detail` says how
            much is used. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:full
                title: Store full
                status: 507
                detail: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                instance: /txn
                error: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        description: At most 512 comparisons and 512 operations in each branch; the body may have twice
          VALUE_BYTES_MAX bytes and 1 MiB more.
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TxnBody'
            example:
              compare:
              - key: stock/nuts
                target: value
                op: '>'
                value: 0
              - key: orders/4711
                target: exists
                value: false
              then:
              - put:
                  key: orders/4711
                  value:
                    nuts: 1
              - get:
                  key: stock/nuts
              else:
              - get:
                  prefix: stock/
                  limit: 10
  /batch:
    post:
      tags:
      - keys
      operationId: batch
      summary: Write several keys at once
      description: All of the operations, at one revision, or none.
      responses:
        '200':
          description: Applied.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/BatchAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                revision: 43
                changed: 3
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: operations[1].put.ttlSeconds must be a number, not a string
                instance: /batch
                error: operations[1].put.ttlSeconds must be a number, not a string
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /batch
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: A key is the store's own (EXECUTED_COMMANDS_KEY).
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-key
                title: Internal key
                status: 403
                detail: cannot get value of internal key
                instance: /batch
                error: cannot get value of internal key
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /batch
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '409':
          description: It is unknown what became of an earlier attempt under the same Idempotency-Key.
            Nothing was applied now.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: an earlier attempt may have been applied and forgotten
                instance: /batch
                error: an earlier attempt may have been applied and forgotten
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /batch
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /batch
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /batch
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /batch
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /batch
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /batch
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
        '507':
          description: The store is at its quota, or there is no room for this much. `detail` says how
            much is used. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:full
                title: Store full
                status: 507
                detail: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                instance: /batch
                error: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        description: At most 512 comparisons and 512 operations in each branch; the body may have twice
          VALUE_BYTES_MAX bytes and 1 MiB more.
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/BatchBody'
            example:
              operations:
              - put:
                  key: config/colour
                  value: green
              - put:
                  key: sessions/7
                  value: {}
                  ttlSeconds: 30
              - delete:
                  prefix: drafts/
  /watch:
    get:
      tags:
      - watch
      operationId: watchKeys
      summary: Follow changes of keys
      description: 'Server-sent events, for `EventSource` or `curl -N`. Say which keys by exactly one
        of `key`, `prefix` and `start`/`end`.


        | event | data | |

        |---|---|---|

        | `opened` | `WatchOpened` | first |

        | `change` | `WatchChange` | all that one revision did, in order, never split, with the revision
        as its id |

        | `bookmark` | `WatchBookmark` | with `bookmarks=true`, at each heartbeat |

        | `cancelled` | `WatchCancelled` | last: why the stream ends and where to go on |


        No change is left out or told twice, and a stream that was cut off goes on with `Last-Event-ID`.
        Any node will do; one that is behind tells later. Who reads too slowly is cut off with the reason
        `lagging`, and can go on from history. The header `Kvorum-Revision` says the same as the first
        event.


        ```

        retry: 1000

        id: 41

        event: opened

        data: {"revision":41}


        id: 42

        event: change

        data: {"revision":42,"events":[{"type":"put","key":"colour","value":"green","createRevision":7,"modRevision":42,"version":3}]}


        : heartbeat


        event: cancelled

        data: {"reason":"stopping","resumeRevision":43,"detail":"this node stops"}


        ```'
      responses:
        '200':
          description: A stream that stays open.
          content:
            text/event-stream:
              schema:
                $ref: '#/components/schemas/StreamEvent'
              example:
                event: opened
                data: '{"revision":41}'
                id: '41'
                retry: 1000
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: the query does not say which keys; give key, prefix, or start and end
                instance: /watch
                error: the query does not say which keys; give key, prefix, or start and end
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /watch
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /watch
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '410':
          description: 'The history from that revision on is forgotten: read the keys anew, and watch
            from there.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:compacted
                title: Compacted
                status: 410
                detail: changes before revision 9001 are forgotten, so it cannot be watched from 12
                instance: /watch
                error: changes before revision 9001 are forgotten, so it cannot be watched from 12
                isLeader: true
                leaderId: Node-1
                oldestRevision: 9001
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: key has 2048 bytes; at most 1024 are allowed
                instance: /watch
                error: key has 2048 bytes; at most 1024 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: This node serves as many watches as it may (WATCHERS_MAX).
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: this node serves 20000 watches already; watch at another one
                instance: /watch
                error: this node serves 20000 watches already; watch at another one
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /watch
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: This node stops, or serves nobody.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: this node is stopping; watch at another one
                instance: /watch
                error: this node is stopping; watch at another one
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/SelectKey'
      - $ref: '#/components/parameters/SelectPrefix'
      - $ref: '#/components/parameters/SelectStart'
      - $ref: '#/components/parameters/SelectEnd'
      - $ref: '#/components/parameters/FromRevision'
      - $ref: '#/components/parameters/Previous'
      - $ref: '#/components/parameters/WatchTypes'
      - $ref: '#/components/parameters/HeartbeatSeconds'
      - $ref: '#/components/parameters/Bookmarks'
      - $ref: '#/components/parameters/Preview'
      - $ref: '#/components/parameters/LastEventId'
  /leases:
    get:
      tags:
      - leases
      operationId: listLeases
      summary: All leases, page by page
      description: Ordered by id; go on behind the last one here with `after`. Linearizable.
      responses:
        '200':
          description: One page.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LeasesAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                leases:
                - id: worker-7
                  ttlSeconds: 10
                  remainingSeconds: 7.5
                  keyCount: 3
                more: false
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: limit='0' must be a whole number, 1 to 1000
                instance: /leases
                error: limit='0' must be a whole number, 1 to 1000
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /leases
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /leases
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /leases
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /leases
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /leases
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/LeaseAfter'
      - $ref: '#/components/parameters/ListLimit'
      - $ref: '#/components/parameters/IdempotencyKey'
    post:
      tags:
      - leases
      operationId: grantLease
      summary: Grant a lease
      description: 'Keys that are put with it are deleted when it ends: `ttlSeconds` after it was granted
        or kept alive, in the cluster''s own time, or when it is revoked.'
      responses:
        '201':
          description: Granted.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/GrantAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: worker-7
                ttlSeconds: 10
                revision: 42
          headers:
            Location:
              $ref: '#/components/headers/LeaseLocation'
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: ttlSeconds must be 1 to 31536000 seconds, not 0.5
                instance: /leases
                error: ttlSeconds must be 1 to 31536000 seconds, not 0.5
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /leases
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /leases
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: It repeats a request (Idempotency-Key) whose lease has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /leases
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '409':
          description: There is a lease of this id.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: there is a lease of this id
                instance: /leases
                error: there is a lease of this id
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /leases
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /leases
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /leases
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /leases
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /leases
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /leases
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
        '507':
          description: There are as many leases as there may be.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:full
                title: Store full
                status: 507
                detail: 'there are as many leases as there may be: revoke some'
                instance: /leases
                error: 'there are as many leases as there may be: revoke some'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/GrantBody'
            example:
              ttlSeconds: 10
              id: worker-7
  /leases/{id}:
    get:
      tags:
      - leases
      operationId: findLease
      summary: One lease
      description: How long it still lives, and the keys that end with it. Linearizable.
      responses:
        '200':
          description: It lives.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LeaseAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: worker-7
                ttlSeconds: 10
                remainingSeconds: 7.5
                keyCount: 1
                keys:
                - services/web/7
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: 'the id in the path ''a b'' is no id of a lease: 1 to 64 letters, digits, dots,
                  underscores or dashes'
                instance: /leases/worker-7
                error: 'the id in the path ''a b'' is no id of a lease: 1 to 64 letters, digits, dots,
                  underscores or dashes'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /leases/worker-7
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /leases/worker-7
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /leases/worker-7
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /leases/worker-7
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /leases/worker-7
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /leases/worker-7
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/LeaseInPath'
      - $ref: '#/components/parameters/KeysOfLease'
      - $ref: '#/components/parameters/IdempotencyKey'
    delete:
      tags:
      - leases
      operationId: revokeLease
      summary: End a lease
      description: At once; its keys are deleted, all at one revision. If there are more than 10,000,
        these are the first ones; the others can be read a little longer, and go at later revisions.
      responses:
        '200':
          description: Ended.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RevokeAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                revision: 43
                deleted: 3
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: 'the id in the path ''a b'' is no id of a lease: 1 to 64 letters, digits, dots,
                  underscores or dashes'
                instance: /leases/worker-7
                error: 'the id in the path ''a b'' is no id of a lease: 1 to 64 letters, digits, dots,
                  underscores or dashes'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /leases/worker-7
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /leases/worker-7
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /leases/worker-7
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '409':
          description: It is unknown what became of an earlier attempt under the same Idempotency-Key.
            Nothing was applied now.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: an earlier attempt may have been applied and forgotten
                instance: /leases/worker-7
                error: an earlier attempt may have been applied and forgotten
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /leases/worker-7
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /leases/worker-7
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /leases/worker-7
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /leases/worker-7
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/LeaseInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
  /leases/{id}/keepalive:
    post:
      tags:
      - leases
      operationId: keepLeaseAlive
      summary: Keep a lease alive
      description: Its time to live begins anew. Once it has ended, it cannot be revived.
      responses:
        '200':
          description: It lives on.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/KeepAliveAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: worker-7
                ttlSeconds: 10
                remainingSeconds: 10
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: 'the id in the path ''a b'' is no id of a lease: 1 to 64 letters, digits, dots,
                  underscores or dashes'
                instance: /leases/worker-7/keepalive
                error: 'the id in the path ''a b'' is no id of a lease: 1 to 64 letters, digits, dots,
                  underscores or dashes'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /leases/worker-7/keepalive
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /leases/worker-7/keepalive
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /leases/worker-7/keepalive
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '409':
          description: It is unknown what became of an earlier attempt under the same Idempotency-Key.
            Nothing was applied now.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: an earlier attempt may have been applied and forgotten
                instance: /leases/worker-7/keepalive
                error: an earlier attempt may have been applied and forgotten
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /leases/worker-7/keepalive
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /leases/worker-7/keepalive
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /leases/worker-7/keepalive
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /leases/worker-7/keepalive
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/LeaseInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
  /locks:
    get:
      tags:
      - locks
      operationId: listLocks
      summary: Locks that somebody claims
      description: A page of names, in the order of their percent-encoded form. Linearizable.
      responses:
        '200':
          description: One page.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NamesAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                names:
                - reports
                - reports/daily
                more: false
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: limit='0' must be a whole number, 1 to 1000
                instance: /locks
                error: limit='0' must be a whole number, 1 to 1000
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /locks
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /locks
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /locks
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /locks
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /locks
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/NameAfter'
      - $ref: '#/components/parameters/ListLimit'
      - $ref: '#/components/parameters/IdempotencyKey'
  /locks/{name}:
    get:
      tags:
      - locks
      operationId: findLock
      summary: Who holds a lock, and who waits
      description: A lock that nobody claims is free. `limit` bounds the queue that is shown. Linearizable.
      responses:
        '200':
          description: Holder and queue.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: reports
                holder:
                  lease: worker-7
                  token: 42
                  position: 0
                  value: w7
                queue:
                - lease: worker-9
                  token: 45
                  position: 1
                  value: w9
                more: false
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: limit='0' must be a whole number, 1 to 1000
                instance: /locks/reports
                error: limit='0' must be a whole number, 1 to 1000
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /locks/reports
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /locks/reports
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the name has 300 bytes; at most 256 are allowed
                instance: /locks/reports
                error: the name has 300 bytes; at most 256 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /locks/reports
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /locks/reports
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /locks/reports
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/LockName'
      - $ref: '#/components/parameters/ListLimit'
      - $ref: '#/components/parameters/IdempotencyKey'
    post:
      tags:
      - locks
      operationId: acquireLock
      summary: Claim a lock
      description: 'First come, first served. The claim ends with its lease: keep that alive while you
        hold the lock, and give `token` along with everything that you do under it. With `waitSeconds`
        the answer comes when the claim holds, or when that time is over: then the claim waits in the
        queue as long as its lease lives, and whoever asks again with the same lease keeps the place.
        With `ttlSeconds` a lease is made, and renewed until the answer.'
      responses:
        '200':
          description: The claim and its place; see `held`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClaimAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: reports
                held: true
                lease: worker-7
                token: 42
                position: 0
                value: w7
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: give either lease, the id of one that exists, or ttlSeconds, to be given a new
                  one
                instance: /locks/reports
                error: give either lease, the id of one that exists, or ttlSeconds, to be given a new
                  one
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /locks/reports
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /locks/reports
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /locks/reports
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
        '409':
          description: 'Taken (with `queue: false`), or the claim ended while it waited.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: '''reports'' is taken by lease worker-9 (token 41)'
                instance: /locks/reports
                error: '''reports'' is taken by lease worker-9 (token 41)'
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /locks/reports
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /locks/reports
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /locks/reports
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /locks/reports
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /locks/reports
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /locks/reports
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
        '507':
          description: The store is at its quota, or there is no room for this much. `detail` says how
            much is used. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:full
                title: Store full
                status: 507
                detail: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                instance: /locks/reports
                error: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                isLeader: true
                leaderId: Node-1
      parameters:
      - $ref: '#/components/parameters/LockName'
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/LockBody'
            example:
              ttlSeconds: 30
              value: w7
              waitSeconds: 10
    delete:
      tags:
      - locks
      operationId: releaseLock
      summary: Release a lock
      description: Ends the claim of a lease, whether it holds or waits. The lease lives on.
      responses:
        '200':
          description: There is no such claim any more.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReleaseAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                released: true
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: 'lease is missing: whose claim ends? Add ?lease= and its id'
                instance: /locks/reports
                error: 'lease is missing: whose claim ends? Add ?lease= and its id'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /locks/reports
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /locks/reports
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the name has 300 bytes; at most 256 are allowed
                instance: /locks/reports
                error: the name has 300 bytes; at most 256 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /locks/reports
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /locks/reports
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /locks/reports
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /locks/reports
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/LockName'
      - $ref: '#/components/parameters/LeaseOfClaim'
      - $ref: '#/components/parameters/IdempotencyKey'
  /elections:
    get:
      tags:
      - elections
      operationId: listElections
      summary: Elections under way
      description: A page of names, in the order of their percent-encoded form. Linearizable.
      responses:
        '200':
          description: One page.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NamesAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                names:
                - reports
                - reports/daily
                more: false
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: limit='0' must be a whole number, 1 to 1000
                instance: /elections
                error: limit='0' must be a whole number, 1 to 1000
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /elections
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /elections
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /elections
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /elections
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /elections
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/NameAfter'
      - $ref: '#/components/parameters/ListLimit'
      - $ref: '#/components/parameters/IdempotencyKey'
  /elections/{name}:
    get:
      tags:
      - elections
      operationId: findElection
      summary: Who leads, and who would
      description: '`limit` bounds the queue that is shown. Linearizable.'
      responses:
        '200':
          description: Leader and candidates.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ElectionAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: scheduler
                leader:
                  lease: worker-7
                  token: 42
                  position: 0
                  value: w7
                queue:
                - lease: worker-9
                  token: 45
                  position: 1
                  value: w9
                more: false
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: limit='0' must be a whole number, 1 to 1000
                instance: /elections/scheduler
                error: limit='0' must be a whole number, 1 to 1000
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /elections/scheduler
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /elections/scheduler
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the name has 300 bytes; at most 256 are allowed
                instance: /elections/scheduler
                error: the name has 300 bytes; at most 256 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /elections/scheduler
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /elections/scheduler
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /elections/scheduler
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/ElectionName'
      - $ref: '#/components/parameters/ListLimit'
      - $ref: '#/components/parameters/IdempotencyKey'
    post:
      tags:
      - elections
      operationId: campaign
      summary: Stand for election
      description: 'The first candidate leads until it resigns or its lease ends, then the next one. `value`
        is what the leader proclaims. With `waitSeconds` the answer comes when the claim holds, or when
        that time is over: then the claim waits in the queue as long as its lease lives, and whoever asks
        again with the same lease keeps the place. With `ttlSeconds` a lease is made, and renewed until
        the answer.'
      responses:
        '200':
          description: The claim and its place; see `held`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClaimAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: scheduler
                held: true
                lease: worker-7
                token: 42
                position: 0
                value: w7
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: give either lease, the id of one that exists, or ttlSeconds, to be given a new
                  one
                instance: /elections/scheduler
                error: give either lease, the id of one that exists, or ttlSeconds, to be given a new
                  one
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /elections/scheduler
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /elections/scheduler
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /elections/scheduler
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
        '409':
          description: 'Taken (with `queue: false`), or the claim ended while it waited.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: '''reports'' is taken by lease worker-9 (token 41)'
                instance: /elections/scheduler
                error: '''reports'' is taken by lease worker-9 (token 41)'
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /elections/scheduler
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /elections/scheduler
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /elections/scheduler
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /elections/scheduler
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /elections/scheduler
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /elections/scheduler
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
        '507':
          description: The store is at its quota, or there is no room for this much. `detail` says how
            much is used. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:full
                title: Store full
                status: 507
                detail: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                instance: /elections/scheduler
                error: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                isLeader: true
                leaderId: Node-1
      parameters:
      - $ref: '#/components/parameters/ElectionName'
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/LockBody'
            example:
              ttlSeconds: 30
              value: w7
              waitSeconds: 10
    put:
      tags:
      - elections
      operationId: proclaim
      summary: Say something as the leader
      description: Changes the leader's `value`, which observers are told at once; its token stays.
      responses:
        '200':
          description: Said.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClaimAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: scheduler
                held: true
                lease: worker-7
                token: 42
                position: 0
                value: w7, busy
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: 'the body has the wrong fields: missing ''value''; expected {"lease": "id", "value":
                  any JSON}'
                instance: /elections/scheduler
                error: 'the body has the wrong fields: missing ''value''; expected {"lease": "id", "value":
                  any JSON}'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /elections/scheduler
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /elections/scheduler
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such lease, or it has ended.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:lease-not-found
                title: Lease not found
                status: 404
                detail: 'there is no lease ''worker-7'': it never was, or it has ended'
                instance: /elections/scheduler
                error: 'there is no lease ''worker-7'': it never was, or it has ended'
                isLeader: true
                leaderId: Node-1
        '409':
          description: The lease does not lead.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: 'the lease worker-9 does not hold ''scheduler'': only its holder may speak'
                instance: /elections/scheduler
                error: 'the lease worker-9 does not hold ''scheduler'': only its holder may speak'
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /elections/scheduler
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /elections/scheduler
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /elections/scheduler
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /elections/scheduler
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /elections/scheduler
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /elections/scheduler
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
        '507':
          description: The store is at its quota, or there is no room for this much. `detail` says how
            much is used. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:full
                title: Store full
                status: 507
                detail: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                instance: /elections/scheduler
                error: 'the write does not fit: 2,040 of 2,048 MiB are used (QUOTA_BYTES); write less,
                  delete keys, or raise the store''s quota'
                isLeader: true
                leaderId: Node-1
      parameters:
      - $ref: '#/components/parameters/ElectionName'
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ProclaimBody'
            example:
              lease: worker-7
              value: w7, busy
    delete:
      tags:
      - elections
      operationId: resign
      summary: Resign
      description: Ends the candidacy of a lease, whether it leads or not. The lease lives on.
      responses:
        '200':
          description: There is no such claim any more.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ReleaseAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                released: true
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: 'lease is missing: whose claim ends? Add ?lease= and its id'
                instance: /elections/scheduler
                error: 'lease is missing: whose claim ends? Add ?lease= and its id'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /elections/scheduler
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /elections/scheduler
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the name has 300 bytes; at most 256 are allowed
                instance: /elections/scheduler
                error: the name has 300 bytes; at most 256 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /elections/scheduler
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /elections/scheduler
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /elections/scheduler
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /elections/scheduler
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/ElectionName'
      - $ref: '#/components/parameters/LeaseOfClaim'
      - $ref: '#/components/parameters/IdempotencyKey'
  /elections/{name}/observe:
    get:
      tags:
      - elections
      operationId: observeElection
      summary: Follow who leads
      description: 'Server-sent events: `leader` with who leads now (data: `LeaderEvent`) at the start
        and whenever that changes, and `cancelled` at the end, as in `/watch`. The first event shows everything
        that was acknowledged before the request.'
      responses:
        '200':
          description: A stream that stays open.
          content:
            text/event-stream:
              schema:
                $ref: '#/components/schemas/StreamEvent'
              example:
                event: leader
                data: '{"name":"scheduler","leader":{"lease":"worker-7","token":42,"position":0,"value":"w7"}}'
                retry: 1000
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: heartbeatSeconds='0' must be a whole number, 1 to 300
                instance: /elections/scheduler/observe
                error: heartbeatSeconds='0' must be a whole number, 1 to 300
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /elections/scheduler/observe
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /elections/scheduler/observe
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the name has 300 bytes; at most 256 are allowed
                instance: /elections/scheduler/observe
                error: the name has 300 bytes; at most 256 are allowed
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /elections/scheduler/observe
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /elections/scheduler/observe
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /elections/scheduler/observe
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/ElectionName'
      - $ref: '#/components/parameters/HeartbeatSeconds'
  /auth/login:
    post:
      tags:
      - users
      operationId: login
      summary: Sign in with a password
      description: The token ends some time after its last use (TOKEN_TTL_S), by `/auth/logout`, or with
        the password. Web pages ask for a cookie instead.
      responses:
        '200':
          description: Signed in.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LoginAnswer'
              example:
                user: ann
                id: 9f86d081884c7d65
                token: kvt_9f86d081884c7d65_2a_60303ae2…
          headers:
            Set-Cookie:
              $ref: '#/components/headers/LoginCookie'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/login
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Not signed in.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: authentication failed, invalid user ID or password
                instance: /auth/login
                error: authentication failed, invalid user ID or password
                isLeader: true
                leaderId: Node-1
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: authentication is not enabled
                instance: /auth/login
                error: authentication is not enabled
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/login
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/login
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/login
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/login
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/login
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/login
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/LoginBody'
            example:
              user: ann
              password: correct horse battery
  /auth/logout:
    post:
      tags:
      - users
      operationId: logout
      summary: End the token that this request came with
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Set-Cookie:
              $ref: '#/components/headers/LoginCookie'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
  /auth/me:
    get:
      tags:
      - users
      operationId: whoAmI
      summary: Who am I, and what may I do?
      description: Shows every change that was acknowledged before. Only root is told of others.
      responses:
        '200':
          description: As it is.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MeAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                mode: 'on'
                user: ann
                roles:
                - jobs
                permissions:
                - access: both
                  prefix: jobs/
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
  /auth/me/password:
    put:
      tags:
      - users
      operationId: setOwnPassword
      summary: Change one's own password
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PasswordBody'
            example:
              password: correct horse battery
  /auth/mode:
    get:
      tags:
      - users
      operationId: usersMode
      summary: Whether users count, and for whom
      description: Shows every change that was acknowledged before. Only root is told of others.
      responses:
        '200':
          description: As it is.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ModeAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                mode: optional
                users: 3
                hasOpenPeers: false
                visitors:
                - address: 10.0.0.7
                  reason: it sends no credentials
                  requests: 3
                  lastSeenSeconds: 12.5
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
    put:
      tags:
      - users
      operationId: setUsersMode
      summary: Switch users on or off
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/ModeBody'
            example:
              mode: 'on'
              password: correct horse battery
  /auth/users:
    get:
      tags:
      - users
      operationId: listUsers
      summary: All users
      description: Shows every change that was acknowledged before. Only root is told of others.
      responses:
        '200':
          description: As it is.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UsersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                users:
                - name: ann
                  roles:
                  - jobs
                  hasPassword: true
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
  /auth/users/{name}:
    get:
      tags:
      - users
      operationId: findUser
      summary: One user
      description: Shows every change that was acknowledged before. Only root is told of others.
      responses:
        '200':
          description: As it is.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: ann
                roles:
                - jobs
                hasPassword: true
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/UserInPath'
    put:
      tags:
      - users
      operationId: addUser
      summary: Add a user
      description: It counts on every node once it is answered.
      responses:
        '201':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: ann
                roles:
                - jobs
                hasPassword: true
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/UserInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/UserBody'
            example:
              password: correct horse battery
              roles:
              - jobs
    patch:
      tags:
      - users
      operationId: setPassword
      summary: Give a user a new password
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/UserInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PasswordBody'
            example:
              password: correct horse battery
    delete:
      tags:
      - users
      operationId: deleteUser
      summary: Delete a user, with all tokens
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/UserInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
  /auth/users/{name}/roles/{role}:
    put:
      tags:
      - users
      operationId: grantRole
      summary: Give a user a role
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/UserInPath'
      - $ref: '#/components/parameters/RoleOfUser'
      - $ref: '#/components/parameters/IdempotencyKey'
    delete:
      tags:
      - users
      operationId: revokeRole
      summary: Take a role from a user
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/UserInPath'
      - $ref: '#/components/parameters/RoleOfUser'
      - $ref: '#/components/parameters/IdempotencyKey'
  /auth/roles:
    get:
      tags:
      - users
      operationId: listRoles
      summary: All roles
      description: Shows every change that was acknowledged before. Only root is told of others.
      responses:
        '200':
          description: As it is.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RolesAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                roles:
                - name: jobs
                  permissions:
                  - access: both
                    prefix: jobs/
                  isFixed: false
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
  /auth/roles/{name}:
    get:
      tags:
      - users
      operationId: findRole
      summary: One role
      description: Shows every change that was acknowledged before. Only root is told of others.
      responses:
        '200':
          description: As it is.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoleAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: jobs
                permissions:
                - access: both
                  prefix: jobs/
                isFixed: false
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/RoleInPath'
    put:
      tags:
      - users
      operationId: addRole
      summary: Add a role
      description: It counts on every node once it is answered.
      responses:
        '201':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoleAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: jobs
                permissions:
                - access: both
                  prefix: jobs/
                isFixed: false
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/RoleInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
    delete:
      tags:
      - users
      operationId: deleteRole
      summary: 'Delete a role: nobody has it then'
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DoneAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/RoleInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
  /auth/roles/{name}/permissions:
    post:
      tags:
      - users
      operationId: grantPermission
      summary: Allow a role something
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoleAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: jobs
                permissions:
                - access: both
                  prefix: jobs/
                isFixed: false
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/RoleInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PermissionBody'
            example:
              access: both
              prefix: jobs/
    delete:
      tags:
      - users
      operationId: revokePermission
      summary: Take a permission from a role
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/RoleAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                name: jobs
                permissions:
                - access: both
                  prefix: jobs/
                isFixed: false
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/RoleInPath'
      - $ref: '#/components/parameters/SelectKey'
      - $ref: '#/components/parameters/SelectPrefix'
      - $ref: '#/components/parameters/SelectStart'
      - $ref: '#/components/parameters/SelectEnd'
      - $ref: '#/components/parameters/IdempotencyKey'
  /auth/tokens:
    get:
      tags:
      - users
      operationId: listTokens
      summary: Tokens, without their secrets
      description: Shows every change that was acknowledged before. Only root is told of others.
      responses:
        '200':
          description: As it is.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/TokensAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                tokens:
                - id: 9f86d081884c7d65
                  user: ann
                  name: nightly
                  isLogin: false
                  ageSeconds: 60
                  endsInSeconds: 7775940
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/UserOfTokens'
    post:
      tags:
      - users
      operationId: createToken
      summary: Make a token for a program
      description: 'It counts on every node once it is answered. The secret is told only once: a request
        that was carried out already is answered with 409 when it is sent again under its `Idempotency-Key`,
        and changes nothing.'
      responses:
        '201':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NewTokenAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: 9f86d081884c7d65
                token: kvt_9f86d081884c7d65_2a_60303ae2…
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TokenBody'
            example:
              name: nightly
              user: ann
    delete:
      tags:
      - users
      operationId: revokeTokens
      summary: End many tokens
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EndedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                ended: 1
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/UserOfTokens'
      - $ref: '#/components/parameters/AllTokens'
      - $ref: '#/components/parameters/IdempotencyKey'
  /auth/tokens/{id}:
    delete:
      tags:
      - users
      operationId: revokeToken
      summary: End a token
      description: It counts on every node once it is answered.
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/EndedAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                ended: 1
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/TokenInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
  /auth/tokens/{id}/rotate:
    post:
      tags:
      - users
      operationId: rotateToken
      summary: Give a token a new secret
      description: 'It counts on every node once it is answered. The secret is told only once: a request
        that was carried out already is answered with 409 when it is sent again under its `Idempotency-Key`,
        and changes nothing.'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/NewTokenAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                id: 9f86d081884c7d65
                token: kvt_9f86d081884c7d65_2a_60303ae2…
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: a password has 12 characters at least
                instance: /auth/users/ann
                error: a password has 12 characters at least
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /auth/users/ann
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /auth/users/ann
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: '`detail` says why.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:user-change-refused
                title: Change of users refused
                status: 409
                detail: user name not found
                instance: /auth/users/ann
                error: user name not found
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /auth/users/ann
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /auth/users/ann
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /auth/users/ann
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /auth/users/ann
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /auth/users/ann
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /auth/users/ann
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/TokenInPath'
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/RotateBody'
            example:
              overlapSeconds: 86400
  /command/{id}:
    get:
      tags:
      - commands
      operationId: findCommand
      summary: What became of a request
      description: 'The outcome of a write is found on every node while outcomes are kept; the result
        of a recent read on the node that made it. `found: false` comes with status 200.'
      responses:
        '200':
          description: What is known; see `found`.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CommandAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                info:
                  found: true
                  value:
                    colour: green
                  message: success
                  success: true
                  revision: 42
                  createRevision: 7
                  modRevision: 42
                  version: 3
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: the request id must be 1 to 128 visible ASCII characters without spaces, for example
                  "order-4711-put"
                instance: /command/2a599fd1f6949ec5-1
                error: the request id must be 1 to 128 visible ASCII characters without spaces, for example
                  "order-4711-put"
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /command/2a599fd1f6949ec5-1
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /command/2a599fd1f6949ec5-1
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /command/2a599fd1f6949ec5-1
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'This node does not know the request and cannot catch up: no leader or no majority.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /command/2a599fd1f6949ec5-1
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/RequestIdInPath'
      - $ref: '#/components/parameters/CommandConsistency'
  /cluster/status:
    get:
      tags:
      - cluster
      operationId: clusterStatus
      summary: How the whole cluster is
      description: All members with their state, and what somebody should do something about. Answers
        on every node, also without a leader.
      responses:
        '200':
          description: As this node knows it.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterStatusAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                nodeId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                term: 3
                lastContactMs: 0
                isJoint: false
                store:
                  keys: 1204
                  sizeBytes: 98304
                  quotaBytes: 2147483648
                  isFull: false
                  revision: 42
                  compactedRevision: 12
                  historyRevisions: 30
                  historyBytes: 8192
                  leases: 3
                  watchers: 5
                  formatLevel: 4
                  formatLevelMax: 4
                members:
                - id: localhost:8001
                  name: Node-1
                  address: localhost:8001
                  url: null
                  role: voter
                  state: leader
                  answers: true
                  ageMs: 0
                  refusal: null
                  mismatches: 0
                  isDiskStalled: false
                  term: 3
                  commitIndex: 118
                  lastApplied: 118
                  lastIndex: 118
                  lag: 0
                  store:
                    keys: 1204
                    sizeBytes: 98304
                    quotaBytes: 2147483648
                    isFull: false
                  syncMs: 1.7
                  memoryBytes: 133000000
                  diskFreeBytes: 9000000000
                  release: 0.3.0
                  upMs: 600000
                  recent:
                  - state: leader
                    term: 3
                    ageMs: 13000
                - id: localhost:8002
                  name: Node-2
                  address: localhost:8002
                  url: null
                  role: voter
                  state: follower
                  answers: true
                  ageMs: 2
                  refusal: null
                  mismatches: 0
                  isDiskStalled: false
                  term: 3
                  commitIndex: 118
                  lastApplied: 118
                  lastIndex: 118
                  lag: 0
                  store:
                    keys: 1204
                    sizeBytes: 98304
                    quotaBytes: 2147483648
                    isFull: false
                  syncMs: 1.7
                  memoryBytes: 133000000
                  diskFreeBytes: 9000000000
                  release: 0.3.0
                  upMs: 600000
                  recent:
                  - state: follower
                    term: 3
                    ageMs: 13000
                - id: localhost:8003
                  name: Node-3
                  address: localhost:8003
                  url: null
                  role: voter
                  state: unknown
                  answers: false
                  ageMs: 13000
                  refusal: null
                  mismatches: null
                  isDiskStalled: null
                  term: null
                  commitIndex: null
                  lastApplied: null
                  lastIndex: null
                  lag: 7
                  store: null
                  syncMs: null
                  memoryBytes: null
                  diskFreeBytes: null
                  release: 0.3.0
                  upMs: null
                  recent:
                  - state: follower
                    term: 3
                    ageMs: 13000
                findings:
                - kind: silent
                  severity: warning
                  text: Node-3 does not answer the other nodes
                  runbook: docs/runbooks/member-down.md
                - kind: no-margin
                  severity: critical
                  text: '2 of 3 voters are well: one more failure would stop the cluster'
                  runbook: docs/runbooks/member-down.md
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: '''force'' is no parameter of this request; there are none'
                instance: /cluster/status
                error: '''force'' is no parameter of this request; there are none'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /cluster/status
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /cluster/status
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /cluster/status
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
  /cluster/info:
    get:
      tags:
      - cluster
      operationId: clusterInfo
      summary: Where this node stands
      description: Answers at once, on every node, also without a leader.
      responses:
        '200':
          description: Its state now.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterInfoAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                info:
                  nodeId: Node-1
                  clusterId: 5f0c2a9e
                  role: leader
                  currentTerm: 3
                  commitIndex: 118
                  lastApplied: 118
                  lastIndex: 118
                  lastTerm: 3
                  revision: 42
                  nextIndex:
                  - 119
                  - 119
                  - 118
                  matchIndex:
                  - 118
                  - 118
                  - 117
                  members:
                  - localhost:8001
                  - localhost:8002
                  - localhost:8003
                  peers:
                  - node: Node-2
                    nextIndex: 119
                    matchIndex: 118
                  - node: localhost:8003
                    nextIndex: 118
                    matchIndex: 117
                store:
                  keys: 1204
                  sizeBytes: 98304
                  quotaBytes: 2147483648
                  isFull: false
                  revision: 42
                  compactedRevision: 12
                  historyRevisions: 30
                  historyBytes: 8192
                  leases: 3
                  watchers: 5
                  formatLevel: 4
                  formatLevelMax: 4
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: '''force'' is no parameter of this request; there are none'
                instance: /cluster/info
                error: '''force'' is no parameter of this request; there are none'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /cluster/info
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /cluster/info
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /cluster/info
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
  /cluster/log:
    get:
      tags:
      - cluster
      operationId: clusterLog
      summary: This node's log, page by page
      description: 'One item per command: an entry that holds several gives several items with one `index`;
        the entry that opens a term holds none and gives one item with `command: null`, as does one that
        changes the membership. `limit` counts entries; a page also ends early when it gets large. Go
        on at `nextFrom`. Entries that a snapshot covers may be gone: the log begins at `firstIndex`.'
      responses:
        '200':
          description: One page.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ClusterLogAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                entries:
                - index: 5
                  term: 1
                  committed: true
                  command: null
                - index: 6
                  term: 1
                  committed: true
                  command:
                    id: 2a599fd1f6949ec5-1
                    key: colour
                    subKey: ''
                    oldValue: null
                    newValue:
                      colour: green
                    type: set
                - index: 7
                  term: 1
                  committed: true
                  command: null
                  membership:
                    voters:
                    - localhost:8001
                    - localhost:8002
                    - localhost:8003
                    outgoing: []
                    learners:
                    - localhost:8006#7
                    heirs: []
                firstIndex: 5
                lastIndex: 118
                nextFrom: 8
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: limit='5000' must be a whole number, 1 to 1000
                instance: /cluster/log
                error: limit='5000' must be a whole number, 1 to 1000
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /cluster/log
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /cluster/log
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /cluster/log
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
      parameters:
      - $ref: '#/components/parameters/LogFrom'
      - $ref: '#/components/parameters/LogLimit'
  /livez:
    get:
      tags:
      - operations
      operationId: livez
      summary: Is the process alive?
      description: Answers as long as the event loop turns.
      responses:
        '200':
          description: Alive.
          content:
            text/plain:
              schema:
                type: string
              example: ok
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /livez
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
  /readyz:
    get:
      tags:
      - operations
      operationId: readyz
      summary: Should requests be sent here?
      description: For load balancers and probes.
      responses:
        '200':
          description: A leader is known and this node is caught up.
          content:
            text/plain:
              schema:
                type: string
              example: ok
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: startWaitMs='soon' must be a whole number, 0 to 60000
                instance: /readyz
                error: startWaitMs='soon' must be a whole number, 0 to 60000
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /readyz
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: Requests should go elsewhere for now; `detail` says why.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:not-ready
                title: Not ready
                status: 503
                detail: 'not ready: no leader is known'
                instance: /readyz
                error: 'not ready: no leader is known'
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/Verbose'
      - $ref: '#/components/parameters/StartWait'
  /metrics:
    get:
      tags:
      - operations
      operationId: metrics
      summary: Metrics for Prometheus
      description: OpenMetrics if the Accept header asks for it.
      responses:
        '200':
          description: All metrics of this node.
          content:
            text/plain:
              schema:
                type: string
              example: '# HELP kvorum_raft_term Current term.

                kvorum_raft_term 3.0

                '
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /metrics
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /metrics
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /metrics
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
  /:
    get:
      tags:
      - operations
      operationId: index
      summary: What this is
      description: Names the release and links to the other routes.
      responses:
        '200':
          description: Release and links.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Index'
              example:
                name: kvorum
                version: 0.1.0
                links:
                  swagger: /swagger/index.html
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
  /cluster/members:
    get:
      tags:
      - cluster
      operationId: clusterMembers
      summary: Who belongs to the cluster
      description: The membership in force on this node; answers at once, also without a leader. Only
        the leader knows which of the others are active and how far they lag.
      responses:
        '200':
          description: All members.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 31
                isJoint: false
                members:
                - id: localhost:8001
                  name: Node-1
                  address: localhost:8001
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8002
                  name: Node-2
                  address: localhost:8002
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8003
                  name: Node-3
                  address: localhost:8003
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8006#1f
                  name: ''
                  address: localhost:8006
                  role: learner
                  isLeader: false
                  active: false
                  matchIndex: 0
                  lag: 0
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: '''force'' is no parameter of this request; there are none'
                instance: /cluster/members
                error: '''force'' is no parameter of this request; there are none'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /cluster/members
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /cluster/members
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /cluster/members
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
    post:
      tags:
      - cluster
      operationId: addMember
      summary: Add a node as a learner
      description: A learner gets the log and counts in no majority. Start its node, with that address
        as SELF_ADDRESS; when it has caught up, promote it. A node that was removed before sets its old
        data aside by itself.
      responses:
        '201':
          description: Added as a learner, under a new id.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 31
                isJoint: false
                members:
                - id: localhost:8001
                  name: Node-1
                  address: localhost:8001
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8002
                  name: Node-2
                  address: localhost:8002
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8003
                  name: Node-3
                  address: localhost:8003
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8006#1f
                  name: ''
                  address: localhost:8006
                  role: learner
                  isLeader: false
                  active: false
                  matchIndex: 0
                  lag: 118
                member:
                  id: localhost:8006#1f
                  name: ''
                  address: localhost:8006
                  role: learner
                  isLeader: false
                  active: false
                  matchIndex: 0
                  lag: 118
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: 'address: ''localhost'' must end in a port from 1 to 65535'
                instance: /cluster/members
                error: 'address: ''localhost'' must end in a port from 1 to 65535'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /cluster/members
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /cluster/members
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: It makes no sense as the cluster is now, or several members fit. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: localhost:8001 is the address of member localhost:8001 already
                instance: /cluster/members
                error: localhost:8001 is the address of member localhost:8001 already
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /cluster/members
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /cluster/members
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /cluster/members
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /cluster/members
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'It may yet come to pass: look before you ask again.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:change-unconfirmed
                title: Change not confirmed
                status: 504
                detail: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                instance: /cluster/members
                error: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                isLeader: true
                leaderId: Node-1
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/MemberBody'
            example:
              address: localhost:8006
  /cluster/members/{id}:
    delete:
      tags:
      - cluster
      operationId: removeMember
      summary: Remove a member
      description: 'For good: its node says so and stops serving. The leader may be removed like any other;
        it hands over when the change is complete.'
      responses:
        '200':
          description: Removed; these are left.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 52
                isJoint: false
                members:
                - id: localhost:8001
                  name: Node-1
                  address: localhost:8001
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8002
                  name: Node-2
                  address: localhost:8002
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8003
                  name: Node-3
                  address: localhost:8003
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: '''force'' is no parameter of this request; there are none'
                instance: /cluster/members/localhost:8006%231f
                error: '''force'' is no parameter of this request; there are none'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /cluster/members/localhost:8006%231f
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /cluster/members/localhost:8006%231f
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such member; `detail` names those there are.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unknown-member
                title: Unknown member
                status: 404
                detail: '''Node-9'' is no id, address or name of a member; there are localhost:8001 (Node-1),
                  localhost:8002 (Node-2), localhost:8003 (Node-3)'
                instance: /cluster/members/localhost:8006%231f
                error: '''Node-9'' is no id, address or name of a member; there are localhost:8001 (Node-1),
                  localhost:8002 (Node-2), localhost:8003 (Node-3)'
                isLeader: true
                leaderId: Node-1
        '409':
          description: It makes no sense as the cluster is now, or several members fit. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: 'localhost:8001 is the last voter: without it nothing could be decided'
                instance: /cluster/members/localhost:8006%231f
                error: 'localhost:8001 is the last voter: without it nothing could be decided'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /cluster/members/localhost:8006%231f
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /cluster/members/localhost:8006%231f
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'It may yet come to pass: look before you ask again.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:change-unconfirmed
                title: Change not confirmed
                status: 504
                detail: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                instance: /cluster/members/localhost:8006%231f
                error: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                isLeader: true
                leaderId: Node-1
      parameters:
      - $ref: '#/components/parameters/MemberInPath'
  /cluster/members/{id}/promote:
    post:
      tags:
      - cluster
      operationId: promoteMember
      summary: Make a learner a voter
      description: Refused while it lags. Answers when the joint membership, in which the former and the
        new voters decide, has been left.
      responses:
        '200':
          description: It votes now.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 40
                isJoint: false
                members:
                - id: localhost:8001
                  name: Node-1
                  address: localhost:8001
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8002
                  name: Node-2
                  address: localhost:8002
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8003
                  name: Node-3
                  address: localhost:8003
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8006#1f
                  name: Node-6
                  address: localhost:8006
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
                member:
                  id: localhost:8006#1f
                  name: Node-6
                  address: localhost:8006
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: '''force'' is no parameter of this request; there are none'
                instance: /cluster/members/localhost:8006%231f/promote
                error: '''force'' is no parameter of this request; there are none'
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /cluster/members/localhost:8006%231f/promote
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /cluster/members/localhost:8006%231f/promote
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such member; `detail` names those there are.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unknown-member
                title: Unknown member
                status: 404
                detail: '''Node-9'' is no id, address or name of a member; there are localhost:8001 (Node-1),
                  localhost:8002 (Node-2), localhost:8003 (Node-3)'
                instance: /cluster/members/localhost:8006%231f/promote
                error: '''Node-9'' is no id, address or name of a member; there are localhost:8001 (Node-1),
                  localhost:8002 (Node-2), localhost:8003 (Node-3)'
                isLeader: true
                leaderId: Node-1
        '409':
          description: It makes no sense as the cluster is now, or several members fit. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: localhost:8002 is a voter already
                instance: /cluster/members/localhost:8006%231f/promote
                error: localhost:8002 is a voter already
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /cluster/members/localhost:8006%231f/promote
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /cluster/members/localhost:8006%231f/promote
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'It may yet come to pass: look before you ask again.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:change-unconfirmed
                title: Change not confirmed
                status: 504
                detail: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                instance: /cluster/members/localhost:8006%231f/promote
                error: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                isLeader: true
                leaderId: Node-1
      parameters:
      - $ref: '#/components/parameters/MemberInPath'
  /cluster/members/{id}/drain:
    post:
      tags:
      - cluster
      operationId: drainMember
      summary: Send clients elsewhere, before this node is removed
      description: Ask the node itself. For so many seconds `/readyz` answers 503 and each connection
        ends with its next answer. Whoever comes all the same is served.
      responses:
        '200':
          description: It is passed by from now on.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MembersAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                clusterId: 5f0c2a9e3b7d1846
                index: 40
                isJoint: false
                members:
                - id: localhost:8001
                  name: Node-1
                  address: localhost:8001
                  role: voter
                  isLeader: true
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8002
                  name: Node-2
                  address: localhost:8002
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
                - id: localhost:8003
                  name: Node-3
                  address: localhost:8003
                  role: voter
                  isLeader: false
                  active: true
                  matchIndex: 118
                  lag: 0
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: seconds must be 0 to 3600, not 9999
                instance: /cluster/members/localhost:8006%231f/drain
                error: seconds must be 0 to 3600, not 9999
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /cluster/members/localhost:8006%231f/drain
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /cluster/members/localhost:8006%231f/drain
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such member; `detail` names those there are.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unknown-member
                title: Unknown member
                status: 404
                detail: '''Node-9'' is no id, address or name of a member; there are localhost:8001 (Node-1),
                  localhost:8002 (Node-2), localhost:8003 (Node-3)'
                instance: /cluster/members/localhost:8006%231f/drain
                error: '''Node-9'' is no id, address or name of a member; there are localhost:8001 (Node-1),
                  localhost:8002 (Node-2), localhost:8003 (Node-3)'
                isLeader: true
                leaderId: Node-1
        '409':
          description: It makes no sense as the cluster is now, or several members fit. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: this node is localhost:8001, and only localhost:8006#1f itself can be told that
                instance: /cluster/members/localhost:8006%231f/drain
                error: this node is localhost:8001, and only localhost:8006#1f itself can be told that
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /cluster/members/localhost:8006%231f/drain
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /cluster/members/localhost:8006%231f/drain
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /cluster/members/localhost:8006%231f/drain
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /cluster/members/localhost:8006%231f/drain
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'It may yet come to pass: look before you ask again.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:change-unconfirmed
                title: Change not confirmed
                status: 504
                detail: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                instance: /cluster/members/localhost:8006%231f/drain
                error: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                isLeader: true
                leaderId: Node-1
      parameters:
      - $ref: '#/components/parameters/MemberInPath'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/DrainBody'
            example:
              seconds: 30
  /cluster/transfer:
    post:
      tags:
      - cluster
      operationId: transferLeadership
      summary: Let another node lead
      description: '`target` is a voter''s id, address or name; null, or no body at all, leaves the choice
        to the leader. Writes wait meanwhile: about as long as one of them takes.'
      responses:
        '200':
          description: Another node leads.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LeadershipAnswer'
              example:
                isLeader: false
                leaderId: Node-2
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: target must be a string, for example "Node-2"
                instance: /cluster/transfer
                error: target must be a string, for example "Node-2"
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /cluster/transfer
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /cluster/transfer
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '404':
          description: There is no such member; `detail` names those there are.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unknown-member
                title: Unknown member
                status: 404
                detail: '''Node-9'' is no id, address or name of a member; there are localhost:8001 (Node-1),
                  localhost:8002 (Node-2), localhost:8003 (Node-3)'
                instance: /cluster/transfer
                error: '''Node-9'' is no id, address or name of a member; there are localhost:8001 (Node-1),
                  localhost:8002 (Node-2), localhost:8003 (Node-3)'
                isLeader: true
                leaderId: Node-1
        '409':
          description: It makes no sense as the cluster is now, or several members fit. Nothing was changed.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: localhost:8006#1f is a learner and cannot lead
                instance: /cluster/transfer
                error: localhost:8006#1f is a learner and cannot lead
                isLeader: true
                leaderId: Node-1
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /cluster/transfer
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /cluster/transfer
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /cluster/transfer
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /cluster/transfer
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'It may yet come to pass: look before you ask again.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:change-unconfirmed
                title: Change not confirmed
                status: 504
                detail: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                instance: /cluster/transfer
                error: 'the change of the membership was proposed, but not completed in time. The change
                  may or may not come to pass: look at GET /cluster/members before you ask for it again'
                isLeader: true
                leaderId: Node-1
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/TransferBody'
            example:
              target: Node-2
  /compact:
    post:
      tags:
      - operations
      operationId: compact
      summary: Forget history
      description: 'What the store held before `revision` can be neither read nor watched any more; the
        revision itself stays readable. History is also bounded by itself (HISTORY_…): nobody has to call
        this.'
      responses:
        '200':
          description: Done.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/CompactAnswer'
              example:
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
                compactedRevision: 9000
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: give either revision, the oldest to keep, or keepRevisions
                instance: /compact
                error: give either revision, the oldest to keep, or keepRevisions
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /compact
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /compact
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '409':
          description: It is unknown what became of an earlier attempt under the same Idempotency-Key.
            Nothing was applied now.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:conflict
                title: Conflict
                status: 409
                detail: an earlier attempt may have been applied and forgotten
                instance: /compact
                error: an earlier attempt may have been applied and forgotten
                isLeader: true
                leaderId: Node-1
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '410':
          description: That was forgotten before.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:compacted
                title: Compacted
                status: 410
                detail: revision 12 is compacted already; the oldest one is 9000
                instance: /compact
                error: revision 12 is compacted already; the oldest one is 9000
                isLeader: true
                leaderId: Node-1
                oldestRevision: 9000
          headers:
            Idempotent-Replayed:
              $ref: '#/components/headers/IdempotentReplayed'
        '413':
          description: A name, a key, a value or the body is over its limit. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:too-large
                title: Too large
                status: 413
                detail: the body is larger than 4096 bytes, the most this node reads
                instance: /compact
                error: the body is larger than 4096 bytes, the most this node reads
                isLeader: true
                leaderId: Node-1
        '415':
          description: The body is of a type, or encoded in a way, that is not understood here. Nothing
            was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unsupported-media-type
                title: Unsupported media type
                status: 415
                detail: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                instance: /compact
                error: 'the body is declared as application/x-www-form-urlencoded, but only JSON is understood;
                  send the header Content-Type: application/json (with curl: -H ''Content-Type: application/json'')'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /compact
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /compact
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /compact
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '504':
          description: 'The outcome is unknown: the write may yet be applied. `detail` says how to find
            out.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:outcome-unknown
                title: Outcome unknown
                status: 504
                detail: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                instance: /compact
                error: 'no answer within 5000 ms. It may or may not be applied. Find out with GET /command/2a599fd1f6949ec5-1,
                  or send the same request again with the header Idempotency-Key: 2a599fd1f6949ec5-1 -
                  it is applied once at most'
                isLeader: true
                leaderId: Node-1
                requestId: 2a599fd1f6949ec5-1
          headers:
            Location:
              $ref: '#/components/headers/Location'
      parameters:
      - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/CompactBody'
            example:
              keepRevisions: 1000
  /snapshot:
    get:
      tags:
      - operations
      operationId: snapshot
      summary: Back up the whole store
      description: A file with all keys and leases, at least as of everything that was acknowledged before
        the request, unless `consistency=stale`. `kvorum snapshot restore` makes a new cluster of it.
        An answer that ends before its `Content-Length` is no backup.
      responses:
        '200':
          description: A snapshot file.
          headers:
            Content-Disposition:
              $ref: '#/components/headers/ContentDisposition'
            Kvorum-Revision:
              $ref: '#/components/headers/KvorumRevision'
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
              example: the bytes of the file
        '400':
          description: The request cannot be understood; `detail` names the field. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:invalid-request
                title: Invalid request
                status: 400
                detail: consistency='strong' is unknown; choose linearizable or stale
                instance: /snapshot
                error: consistency='strong' is unknown; choose linearizable or stale
                isLeader: true
                leaderId: Node-1
        '401':
          description: Users count, and the request does not say who sent it, or not truly.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:unauthenticated
                title: Not signed in
                status: 401
                detail: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                instance: /snapshot
                error: 'this cluster serves its users only: send a token or a user''s name and password
                  in the header Authorization'
                isLeader: false
                leaderId: ''
          headers:
            WWW-Authenticate:
              $ref: '#/components/headers/Challenge'
        '403':
          description: Users count, and this one may not do that. Nothing was applied.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:permission-denied
                title: Permission denied
                status: 403
                detail: user 'ann' may not write the key 'colour'
                instance: /snapshot
                error: user 'ann' may not write the key 'colour'
                isLeader: true
                leaderId: Node-1
        '429':
          description: 'Too many requests are waiting on this node. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:overloaded
                title: Overloaded
                status: 429
                detail: 10000 writes are waiting already; try again later
                instance: /snapshot
                error: 10000 writes are waiting already; try again later
                isLeader: true
                leaderId: Node-1
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
        '500':
          description: A defect of this node.
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:internal-error
                title: Internal error
                status: 500
                detail: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                instance: /snapshot
                error: 'this node met an unexpected error; it is in the node''s log. A write may or may
                  not have been applied: repeat it only under the same Idempotency-Key'
                isLeader: true
                leaderId: Node-1
        '503':
          description: 'No leader, or no majority to lead. Certainly not applied: retry freely.'
          content:
            application/problem+json:
              schema:
                $ref: '#/components/schemas/Problem'
              example:
                type: urn:kvorum:problem:no-leader
                title: No leader
                status: 503
                detail: no leader is known; a majority of the nodes must be running
                instance: /snapshot
                error: no leader is known; a majority of the nodes must be running
                isLeader: false
                leaderId: ''
          headers:
            Retry-After:
              $ref: '#/components/headers/RetryAfter'
      parameters:
      - $ref: '#/components/parameters/SnapshotConsistency'
components:
  schemas:
    AcceptedAnswer:
      title: AcceptedAnswer
      description: The request was taken; its outcome will be at `/command/{requestId}`.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
      required:
      - isLeader
      - leaderId
      - requestId
    BatchAnswer:
      title: BatchAnswer
      description: All operations are committed and applied, at one revision.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        changed:
          description: Keys that were put or deleted.
          examples:
          - 3
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - revision
      - changed
    BatchBody:
      type: object
      description: Writes that are applied together.
      properties:
        operations:
          type: array
          items:
            $ref: '#/components/schemas/WriteOperation'
          maxItems: 512
          description: No key may be written by two of them.
          minItems: 1
      additionalProperties: false
      required:
      - operations
    ClaimAnswer:
      title: ClaimAnswer
      description: A claim and its place.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: 'Of the lock or the election: any text.'
          examples:
          - reports/daily
          type: string
        held:
          description: Whether it holds the lock, or leads.
          type: boolean
        lease:
          description: 'Id of a lease: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        token:
          description: 'Fencing token: grows from each holder to the next. What the lock protects should
            refuse a token smaller than one that it has seen.'
          examples:
          - 42
          type: integer
          format: int64
        position:
          description: Place in the queue; 0 holds the lock, or leads.
          examples:
          - 0
          type: integer
          format: int64
        value:
          description: Any JSON that the claim brought along; null if nothing.
          examples:
          - w7
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - held
      - lease
      - token
      - position
      - value
    ClaimItem:
      title: ClaimItem
      description: A claim.
      type: object
      properties:
        lease:
          description: 'Id of a lease: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        token:
          description: 'Fencing token: grows from each holder to the next. What the lock protects should
            refuse a token smaller than one that it has seen.'
          examples:
          - 42
          type: integer
          format: int64
        position:
          description: Place in the queue; 0 holds the lock, or leads.
          examples:
          - 0
          type: integer
          format: int64
        value:
          description: Any JSON that the claim brought along; null if nothing.
          examples:
          - w7
      required:
      - lease
      - token
      - position
      - value
    ClusterInfoAnswer:
      title: ClusterInfoAnswer
      description: Where the answering node stands.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        info:
          $ref: '#/components/schemas/NodeInfo'
        store:
          $ref: '#/components/schemas/StoreItem'
      required:
      - isLeader
      - leaderId
      - info
      - store
    ClusterLogAnswer:
      title: ClusterLogAnswer
      description: 'A page of the log.


        `command` is null in the entry that opens a leader''s term, and in one that changes the

        membership.'
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        entries:
          type: array
          items:
            $ref: '#/components/schemas/LogItem'
        firstIndex:
          description: First log index stored here; what came before is in a snapshot.
          examples:
          - 1
          type: integer
          format: int64
        lastIndex:
          description: Last log index stored here.
          examples:
          - 118
          type: integer
          format: int64
        nextFrom:
          description: '`from` of the next page; null on the last.'
          examples:
          - 101
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
      required:
      - isLeader
      - leaderId
      - entries
      - firstIndex
      - lastIndex
      - nextFrom
    ClusterStatusAnswer:
      title: ClusterStatusAnswer
      description: The whole cluster, as the node that answers knows it.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        nodeId:
          description: SELF_ID of the node that answers.
          examples:
          - Node-1
          type: string
        clusterId:
          description: Identity of the cluster.
          type: string
        term:
          description: Raft term of this node.
          examples:
          - 3
          type: integer
          format: int64
        lastContactMs:
          description: Milliseconds since this node last heard from a leader (0 on the leader); null if
            it has not since it started.
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        isJoint:
          description: 'Whether a change of voters is under way: two majorities decide.'
          type: boolean
        store:
          $ref: '#/components/schemas/StoreItem'
        members:
          type: array
          items:
            $ref: '#/components/schemas/MemberStatusItem'
        findings:
          description: The worst first.
          type: array
          items:
            $ref: '#/components/schemas/FindingItem'
      required:
      - isLeader
      - leaderId
      - nodeId
      - clusterId
      - term
      - lastContactMs
      - isJoint
      - store
      - members
      - findings
    CommandAnswer:
      title: CommandAnswer
      description: What became of a request.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        info:
          $ref: '#/components/schemas/CommandInfo'
      required:
      - isLeader
      - leaderId
      - info
    CommandInfo:
      title: CommandInfo
      description: What became of a request; the revisions are those of a read that found its key.
      type: object
      properties:
        found:
          description: Whether this request is known (still).
          type: boolean
        value:
          description: The value that was read; null for a write and for raw bytes.
        valueBase64:
          description: 'Instead of `value`: bytes that are not JSON, in base64.'
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of what is not JSON.
          examples:
          - image/png
          type: string
        message:
          description: '`success`, or why not: `key not found`, `old value does not match`, `key "K" doesn''t
            exist`.'
          examples:
          - success
          type: string
        success:
          description: Whether the command did what it was asked to.
          type: boolean
        changed:
          description: How many keys the write put or deleted. A transaction that did `else` has no `success`,
            but may have written all the same.
          type: integer
          format: int64
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Writes since the key was created, from 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease whose end deletes the key; absent if none.
          examples:
          - worker-7
          type: string
      required:
      - found
      - value
      - message
      - success
    CompactAnswer:
      title: CompactAnswer
      description: What came before this revision is forgotten.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        compactedRevision:
          description: The oldest revision that can be read.
          examples:
          - 9000
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - compactedRevision
    CompactBody:
      title: CompactBody
      description: 'Up to where to forget: `revision` stays readable, or the last `keepRevisions` stay.


        Exactly one of them.'
      type: object
      properties:
        revision:
          description: The oldest revision to keep.
          examples:
          - 9000
          minimum: 1
          type: integer
          format: int64
        keepRevisions:
          description: How many to keep instead.
          examples:
          - 1000
          minimum: 0
          type: integer
          format: int64
      required: []
      additionalProperties: false
    Compare:
      type: object
      description: 'What must hold of a key. Of a range it must hold for every key that is there: `exists`
        with `value` false says that there is none. A key that does not exist has version and revisions
        0. Exactly one of `key`, `prefix`, and `start` or `end` or both.'
      properties:
        key:
          type: string
          minLength: 1
          description: Any text; at most KEY_BYTES_MAX bytes of UTF-8.
          examples:
          - colour
        prefix:
          type: string
          description: 'All keys that begin with it; empty: every key.'
        start:
          type: string
          description: All keys from this one on.
        end:
          type: string
          description: All keys up to, but without, this one.
        target:
          type: string
          enum:
          - value
          - version
          - createRevision
          - modRevision
          - lease
          - exists
        op:
          type: string
          enum:
          - '='
          - '!='
          - <
          - '>'
          default: '='
          description: JSON values are equal as in compare-and-set; `<` and `>` hold between two numbers
            or two strings, never otherwise. `lease` and `exists` know only `=` and `!=`.
        value:
          description: 'Of the kind of the target: any JSON for `value`, a whole number for `version`
            and revisions, an id or an empty string for `lease`, true (which may be left out) or false
            for `exists`.'
        valueBase64:
          type: string
          pattern: ^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$
          description: 'With target `value`, instead of `value`: bytes, in base64.'
      additionalProperties: false
      required:
      - target
    CountAnswer:
      title: CountAnswer
      description: How many keys a range has.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        count:
          description: Keys in the range at `revision`.
          examples:
          - 1200
          type: integer
          format: int64
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader (0 on the leader);
            null if it has not since it started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: everything that was acknowledged so many milliseconds ago is in the
            answer (on a leader about a heartbeat at most, while a majority confirms it); null if this
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied here.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known as committed here.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - count
      - revision
    DeleteOperation:
      type: object
      description: Delete a key, or several. Exactly one of `key`, `prefix`, and `start` or `end` or both.
        An empty `prefix` or `start` alone deletes every key of the store.
      properties:
        key:
          type: string
          minLength: 1
          description: Any text; at most KEY_BYTES_MAX bytes of UTF-8.
          examples:
          - colour
        prefix:
          type: string
          description: 'All keys that begin with it; empty: every key.'
        start:
          type: string
          description: All keys from this one on.
        end:
          type: string
          description: All keys up to, but without, this one.
        limit:
          type: integer
          minimum: 1
          maximum: 10000
          description: 'The first so many keys; without it: all of them.'
          format: int64
      additionalProperties: false
    DoneAnswer:
      title: DoneAnswer
      description: It is done, on every node.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
      required:
      - isLeader
      - leaderId
      - requestId
    DrainBody:
      title: DrainBody
      description: For how long a node is to be passed by; 0 ends it.
      type: object
      properties:
        seconds:
          examples:
          - 30
          minimum: 0
          maximum: 3600
          type: number
          format: double
      required:
      - seconds
      additionalProperties: false
    ElectionAnswer:
      title: ElectionAnswer
      description: Who leads, and who would, first come first.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: 'Of the lock or the election: any text.'
          examples:
          - reports/daily
          type: string
        leader:
          anyOf:
          - $ref: '#/components/schemas/ClaimItem'
          - type: 'null'
        queue:
          type: array
          items:
            $ref: '#/components/schemas/ClaimItem'
        more:
          description: Whether there are more behind the last one here.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - leader
      - queue
      - more
    EndedAnswer:
      title: EndedAnswer
      description: They have ended, on every node.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        ended:
          description: 'How many tokens the request ended; 0: there was no such token. Absent if the request
            was sent again, and had been carried out before.'
          examples:
          - 1
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
    FindingItem:
      title: FindingItem
      description: Something that somebody should do something about.
      type: object
      properties:
        kind:
          description: For programs.
          examples:
          - unreachable
          type: string
        severity:
          description: '`critical` or `warning`.'
          examples:
          - warning
          type: string
        text:
          description: For people.
          type: string
        runbook:
          description: 'What to do: a file of the documentation.'
          examples:
          - docs/runbooks/member-down.md
          type: string
      required:
      - kind
      - severity
      - text
      - runbook
    FolderItem:
      title: FolderItem
      description: All keys that begin with `prefix`.
      type: object
      properties:
        prefix:
          description: Up to the delimiter.
          examples:
          - config/app/
          type: string
        keys:
          description: How many there are.
          examples:
          - 1204
          type: integer
          format: int64
        offset:
          description: Of its first key among all keys that were asked for.
          examples:
          - 17
          type: integer
          format: int64
      required:
      - prefix
      - keys
      - offset
    GetOperation:
      type: object
      description: Read a key, or several. Exactly one of `key`, `prefix`, and `start` or `end` or both.
      properties:
        key:
          type: string
          minLength: 1
          description: Any text; at most KEY_BYTES_MAX bytes of UTF-8.
          examples:
          - colour
        prefix:
          type: string
          description: 'All keys that begin with it; empty: every key.'
        start:
          type: string
          description: All keys from this one on.
        end:
          type: string
          description: All keys up to, but without, this one.
        limit:
          type: integer
          minimum: 1
          maximum: 10000
          description: 'Keys, at most; all reads of a branch together: 10,000.'
          default: 100
          format: int64
      additionalProperties: false
    GrantAnswer:
      title: GrantAnswer
      description: The lease is there.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        id:
          description: 'Id of a lease: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live in seconds, from one second to 365 days; fractions are possible.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - id
      - ttlSeconds
      - revision
    GrantBody:
      title: GrantBody
      description: A new lease; without `id` the node gives it one.
      type: object
      properties:
        ttlSeconds:
          description: Time to live in seconds, from one second to 365 days; fractions are possible.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        id:
          description: 'Id of a lease: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
      required:
      - ttlSeconds
      additionalProperties: false
    HistoryAnswer:
      title: HistoryAnswer
      description: Changes of a key, the newest first.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        items:
          type: array
          items:
            $ref: '#/components/schemas/HistoryItem'
        more:
          description: Whether more is known; give the last item's `revision` as `before`.
          type: boolean
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader (0 on the leader);
            null if it has not since it started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: everything that was acknowledged so many milliseconds ago is in the
            answer (on a leader about a heartbeat at most, while a majority confirms it); null if this
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied here.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known as committed here.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - items
      - more
      - revision
    HistoryItem:
      title: HistoryItem
      description: 'A change of the key: what it held from then on, or that it was deleted.'
      type: object
      properties:
        revision:
          description: Revision that made the change.
          examples:
          - 42
          type: integer
          format: int64
        deleted:
          description: Then there is no value, and no version.
          type: boolean
        ageMs:
          description: How long ago it was, in ms, not counting time while all nodes were down; null if
            that is forgotten.
          examples:
          - 120000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: 'Instead of `value`: bytes that are not JSON, in base64.'
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of what is not JSON.
          examples:
          - image/png
          type: string
        preview:
          description: 'With `preview`, instead of the value: its first characters; absent if it is no
            text.'
          examples:
          - '{"colour":"gre'
          type: string
        sizeBytes:
          description: 'With `preview`: of the whole value.'
          examples:
          - 18
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Writes since the key was created, from 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease whose end deletes the key; absent if none.
          examples:
          - worker-7
          type: string
      required:
      - revision
      - deleted
      - ageMs
    Index:
      title: Index
      description: What this is and where to go on.
      type: object
      properties:
        name:
          type: string
        version:
          description: Release of kvorum.
          examples:
          - 0.1.0
          type: string
        links:
          description: What there is, and its path.
          type: object
          additionalProperties:
            type: string
      required:
      - name
      - version
      - links
    KeepAliveAnswer:
      title: KeepAliveAnswer
      description: Its time began anew.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        id:
          description: 'Id of a lease: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live in seconds, from one second to 365 days; fractions are possible.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        remainingSeconds:
          description: Seconds that are left of it, as far as this node knows.
          examples:
          - 7.5
          type: number
          format: double
      required:
      - isLeader
      - leaderId
      - requestId
      - id
      - ttlSeconds
      - remainingSeconds
    KeyValue:
      title: KeyValue
      description: A key with `value`, or `valueBase64` and `contentType`, or neither if only keys are
        asked.
      type: object
      properties:
        key:
          description: The key.
          examples:
          - colour
          type: string
        keyBase64:
          description: 'Of a key that is not UTF-8, which only etcd''s API can make, read and change:
            all its bytes. `key` shows some of them as `\xff`, so it may be that of another key.'
          examples:
          - dXBfL/8=
          type: string
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: 'Instead of `value`: bytes that are not JSON, in base64.'
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of what is not JSON.
          examples:
          - image/png
          type: string
        preview:
          description: 'With `preview`, instead of the value: its first characters; absent if it is no
            text.'
          examples:
          - '{"colour":"gre'
          type: string
        sizeBytes:
          description: 'With `preview`: of the whole value.'
          examples:
          - 18
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Writes since the key was created, from 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease whose end deletes the key; absent if none.
          examples:
          - worker-7
          type: string
      required:
      - key
      - createRevision
      - modRevision
      - version
    KeysAnswer:
      title: KeysAnswer
      description: A page of a range of keys, in order, all as they were at `revision`.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        items:
          type: array
          items:
            $ref: '#/components/schemas/KeyValue'
        more:
          description: Whether the range goes on; then there is a `cursor`.
          type: boolean
        cursor:
          description: Pass it on to get the next page, of the same revision.
          examples:
          - lQEqksQGdXNlcnPCxAE
          type: string
        count:
          description: 'With `offset`: how many keys the whole range has now.'
          type: integer
          format: int64
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader (0 on the leader);
            null if it has not since it started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: everything that was acknowledged so many milliseconds ago is in the
            answer (on a leader about a heartbeat at most, while a majority confirms it); null if this
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied here.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known as committed here.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - items
      - more
      - revision
    KeysDeletedAnswer:
      title: KeysDeletedAnswer
      description: The keys of a range are deleted, or the first of them.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        deleted:
          description: How many keys there were.
          examples:
          - 3
          type: integer
          format: int64
        more:
          description: 'With `limit`: whether keys of the range are left.'
          type: boolean
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - deleted
      - more
      - revision
    LeaderEvent:
      title: LeaderEvent
      description: 'Data of `leader`: who leads now.'
      type: object
      properties:
        name:
          description: 'Of the lock or the election: any text.'
          examples:
          - reports/daily
          type: string
        leader:
          anyOf:
          - $ref: '#/components/schemas/ClaimItem'
          - type: 'null'
      required:
      - name
      - leader
    LeadershipAnswer:
      title: LeadershipAnswer
      description: Who leads now.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
      required:
      - isLeader
      - leaderId
    LeaseAnswer:
      title: LeaseAnswer
      description: One lease.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        id:
          description: 'Id of a lease: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live in seconds, from one second to 365 days; fractions are possible.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        remainingSeconds:
          description: Seconds that are left of it, as far as this node knows.
          examples:
          - 7.5
          type: number
          format: double
        keyCount:
          description: Keys that end with it.
          examples:
          - 3
          type: integer
          format: int64
        keys:
          description: 'With `keys=true`: these, the first 10,000 in order.'
          type: array
          items:
            type: string
      required:
      - isLeader
      - leaderId
      - requestId
      - id
      - ttlSeconds
      - remainingSeconds
      - keyCount
    LeaseItem:
      title: LeaseItem
      description: One of many.
      type: object
      properties:
        id:
          description: 'Id of a lease: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live in seconds, from one second to 365 days; fractions are possible.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        remainingSeconds:
          description: Seconds that are left of it, as far as this node knows.
          examples:
          - 7.5
          type: number
          format: double
        keyCount:
          description: Keys that end with it.
          examples:
          - 3
          type: integer
          format: int64
      required:
      - id
      - ttlSeconds
      - remainingSeconds
      - keyCount
    LeasesAnswer:
      title: LeasesAnswer
      description: A page of leases, by id.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        leases:
          type: array
          items:
            $ref: '#/components/schemas/LeaseItem'
        more:
          description: Whether there are more behind the last one here.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - leases
      - more
    LevelAnswer:
      title: LevelAnswer
      description: 'With `delimiter`: one level of the keys, as it is now, or a part of it.'
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        items:
          description: The keys of this level; absent with `countOnly`.
          type: array
          items:
            $ref: '#/components/schemas/KeyValue'
        folders:
          description: In order, like the items.
          type: array
          items:
            $ref: '#/components/schemas/FolderItem'
        count:
          description: Keys below the prefix, those in folders included.
          examples:
          - 1221
          type: integer
          format: int64
        more:
          description: Whether the level goes on; then there is a `cursor`.
          type: boolean
        cursor:
          description: Pass it on to get the next part.
          type: string
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader (0 on the leader);
            null if it has not since it started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: everything that was acknowledged so many milliseconds ago is in the
            answer (on a leader about a heartbeat at most, while a majority confirms it); null if this
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied here.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known as committed here.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - folders
      - count
      - more
      - revision
    LockAnswer:
      title: LockAnswer
      description: Who holds the lock, and who waits, first come first.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: 'Of the lock or the election: any text.'
          examples:
          - reports/daily
          type: string
        holder:
          anyOf:
          - $ref: '#/components/schemas/ClaimItem'
          - type: 'null'
        queue:
          type: array
          items:
            $ref: '#/components/schemas/ClaimItem'
        more:
          description: Whether there are more behind the last one here.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - holder
      - queue
      - more
    LockBody:
      title: LockBody
      description: 'Who claims: an existing `lease`, or a new one of `ttlSeconds`; exactly one of them.'
      type: object
      properties:
        lease:
          description: 'Id of a lease: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        ttlSeconds:
          description: Time to live in seconds, from one second to 365 days; fractions are possible.
          examples:
          - 10
          minimum: 1
          maximum: 31536000
          type: number
          format: double
        value:
          description: Any JSON value.
          examples:
          - colour: green
        waitSeconds:
          description: 'How long to wait until the claim holds; 0: not at all.'
          minimum: 0
          maximum: 60
          type: number
          default: 0
          format: double
        queue:
          description: 'false: no claim is left unless it holds at once, and a taken lock is a 409.'
          type: boolean
          default: true
      required: []
      additionalProperties: false
    LogCommand:
      title: LogCommand
      description: One command of the log; values that its type does not have are null.
      type: object
      properties:
        id:
          description: Request id of the command.
          type: string
        key:
          description: The key it writes; empty if that is not one.
          examples:
          - colour
          type: string
        subKey:
          description: Always empty.
          examples:
          - ''
          type: string
          default: ''
        oldValue:
          description: Any JSON value.
          examples:
          - colour: green
        newValue:
          description: Any JSON value.
          examples:
          - colour: green
        type:
          description: '`set`, `compare_and_set`, `delete`; `introduce`: the member `key` tells its SELF_ID
            and the id of its data directory. Of all others `newValue` tells what they do: `put` (with
            a lease, a time to live or a content type), `txn`, `lease_grant`, `lease_keepalive`, `lease_revoke`,
            `compact`, `advertise` (the client address of the member `key`).'
          examples:
          - set
          type: string
      required:
      - id
      - key
      - oldValue
      - newValue
      - type
    LogItem:
      title: LogItem
      description: One command and the log entry that holds it; an entry can hold many.
      type: object
      properties:
        index:
          description: Index of the log entry.
          examples:
          - 118
          type: integer
          format: int64
        term:
          description: Term of the log entry.
          examples:
          - 3
          type: integer
          format: int64
        committed:
          description: Whether it is known as committed here.
          type: boolean
        command:
          anyOf:
          - $ref: '#/components/schemas/LogCommand'
          - type: 'null'
        membership:
          $ref: '#/components/schemas/LogMembership'
      required:
      - index
      - term
      - committed
      - command
    LogMembership:
      title: LogMembership
      description: The members from this entry on, by their ids.
      type: object
      properties:
        voters:
          type: array
          items:
            type: string
        outgoing:
          description: 'While a change is under way: the former voters, who decide as well.'
          type: array
          items:
            type: string
        learners:
          type: array
          items:
            type: string
        heirs:
          description: Learners that take the place of a voter that lost its disk.
          type: array
          items:
            type: string
      required:
      - voters
      - outgoing
      - learners
      - heirs
    LoginAnswer:
      title: LoginAnswer
      description: Signed in.
      type: object
      properties:
        user:
          description: Name of a user.
          examples:
          - ann
          type: string
        id:
          description: Id of a token, which is no secret.
          examples:
          - 9f86d081884c7d65
          type: string
        token:
          description: 'The secret for the header `Authorization: Bearer …`; it is shown this once.'
          examples:
          - kvt_9f86d081884c7d65_2a_60303ae2…
          type: string
      required:
      - user
      - id
    LoginBody:
      title: LoginBody
      description: A user's name and password.
      type: object
      properties:
        user:
          description: Name of a user.
          examples:
          - ann
          type: string
        password:
          description: The password.
          examples:
          - correct horse battery
          type: string
        name:
          description: What it is for, or where.
          examples:
          - nightly backup
          type: string
          default: ''
        cookie:
          description: 'For web pages: the token becomes a cookie that no script can read.'
          type: boolean
          default: false
      required:
      - user
      - password
      additionalProperties: false
    MeAnswer:
      title: MeAnswer
      description: Who sent the request; `user` is absent if that does not count.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        mode:
          description: '`off`: everybody may do everything. `optional`: the same, but whoever would be
            refused is noted, and only root changes users. `on`: users count.'
          examples:
          - 'on'
          enum:
          - 'off'
          - 'on'
          - optional
        user:
          description: Name of a user.
          examples:
          - ann
          type: string
        roles:
          description: Names of roles.
          examples:
          - - jobs
          type: array
          items:
            type: string
        permissions:
          description: What it allows to do with which keys.
          type: array
          items:
            $ref: '#/components/schemas/PermissionItem'
      required:
      - isLeader
      - leaderId
      - mode
      - roles
      - permissions
    Member:
      title: Member
      description: One member. What only the leader knows of the others is null on other nodes.
      type: object
      properties:
        id:
          description: Names the member in the log; percent-encode it in a path.
          examples:
          - localhost:8006#1f
          type: string
        name:
          description: Its SELF_ID; empty until it has said so.
          examples:
          - Node-6
          type: string
        address:
          description: Where the other nodes reach it.
          examples:
          - localhost:8006
          type: string
        role:
          description: '`voter`; `learner`: gets the log and decides nothing; `leaving`: a voter until
            the change under way is complete.'
          examples:
          - learner
          type: string
        isLeader:
          description: Whether it leads, as far as this node knows.
          type: boolean
        active:
          description: Heard from within the last election timeout.
          anyOf:
          - type: boolean
          - type: 'null'
        matchIndex:
          description: Last index known stored there.
          examples:
          - 118
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        lag:
          description: Log entries that it lacks, without those of the last moment.
          examples:
          - 0
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
      required:
      - id
      - name
      - address
      - role
      - isLeader
      - active
      - matchIndex
      - lag
    MemberBody:
      title: MemberBody
      description: Where the other nodes will reach the new member (its SELF_ADDRESS).
      type: object
      properties:
        address:
          examples:
          - localhost:8006
          type: string
      required:
      - address
    MemberStatusItem:
      title: MemberStatusItem
      description: One member. What it does not say now is null; `recent` and `release` are as it said
        last.
      type: object
      properties:
        id:
          description: Names the member in the log.
          examples:
          - 10.0.0.1:8001
          type: string
        name:
          description: Its SELF_ID; empty until it has said so.
          examples:
          - Node-1
          type: string
        address:
          description: Where the other nodes reach it.
          examples:
          - 10.0.0.1:8001
          type: string
        url:
          description: Its REST_URL, where people reach it; null if that is not set.
          examples:
          - https://node1.kv.example/
          anyOf:
          - type: string
          - type: 'null'
        role:
          description: '`voter`, `learner` or `leaving`, as in `/cluster/members`.'
          type: string
        state:
          description: '`leader`, `follower`, `pre-candidate`, `candidate` or `unknown`.'
          examples:
          - leader
          type: string
        answers:
          description: Whether it answers the node that was asked, or the leader.
          type: boolean
        ageMs:
          description: How long ago one of these heard it, in ms; 0 for the node itself, null if that
            is not known.
          examples:
          - 120
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        refusal:
          description: Why it stopped serving; null as long as it serves.
          anyOf:
          - type: string
          - type: 'null'
        mismatches:
          description: How often it found the states of nodes to differ since all voters agreed.
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        isDiskStalled:
          description: Whether a write to its log takes longer than an election timeout.
          anyOf:
          - type: boolean
          - type: 'null'
        term:
          description: Raft term.
          examples:
          - 3
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        commitIndex:
          description: Last committed log index.
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        lastApplied:
          description: Last applied log index.
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        lastIndex:
          description: Last log index stored there.
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        lag:
          description: Log entries that it lacks.
          examples:
          - 0
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        store:
          anyOf:
          - $ref: '#/components/schemas/MemberStoreItem'
          - type: 'null'
        syncMs:
          description: What making a batch of the log durable took lately.
          examples:
          - 1.7
          anyOf:
          - type: number
            format: double
          - type: 'null'
        memoryBytes:
          description: Memory that the process has in use.
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        diskFreeBytes:
          description: Room left for DATA_DIR.
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        release:
          description: Of kvorum; null if it is too old to say so.
          examples:
          - 0.3.0
          anyOf:
          - type: string
          - type: 'null'
        upMs:
          description: Since its start, in ms.
          examples:
          - 600000
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        recent:
          description: Its last 32 changes of `state`, newest first.
          type: array
          items:
            $ref: '#/components/schemas/RoleChangeItem'
      required:
      - id
      - name
      - address
      - url
      - role
      - state
      - answers
      - ageMs
      - refusal
      - mismatches
      - isDiskStalled
      - term
      - commitIndex
      - lastApplied
      - lastIndex
      - lag
      - store
      - syncMs
      - memoryBytes
      - diskFreeBytes
      - release
      - upMs
      - recent
    MemberStoreItem:
      title: MemberStoreItem
      description: How much a member's store holds.
      type: object
      properties:
        keys:
          description: How many there are.
          examples:
          - 1204
          type: integer
          format: int64
        sizeBytes:
          description: What all keys count for the quota.
          type: integer
          format: int64
        quotaBytes:
          description: 'Bound of `sizeBytes`; 0: none.'
          type: integer
          format: int64
        isFull:
          description: 'The quota was reached: writes are refused.'
          type: boolean
      required:
      - keys
      - sizeBytes
      - quotaBytes
      - isFull
    MembersAnswer:
      title: MembersAnswer
      description: The membership in force on the node that answers.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        clusterId:
          description: Identity of the cluster.
          type: string
        index:
          description: 'Log entry as of which it is in force: the one that changed it or, once a snapshot
            covers that, the last one covered; 0 for the first members.'
          examples:
          - 31
          type: integer
          format: int64
        isJoint:
          description: 'Whether a change of voters is under way: two majorities decide.'
          type: boolean
        member:
          description: The one added or promoted.
          $ref: '#/components/schemas/Member'
        members:
          type: array
          items:
            $ref: '#/components/schemas/Member'
      required:
      - isLeader
      - leaderId
      - clusterId
      - index
      - isJoint
      - members
    ModeAnswer:
      title: ModeAnswer
      description: Whether users count, and who would be refused.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        mode:
          description: '`off`: everybody may do everything. `optional`: the same, but whoever would be
            refused is noted, and only root changes users. `on`: users count.'
          examples:
          - 'on'
          enum:
          - 'off'
          - 'on'
          - optional
        users:
          description: How many users there are.
          examples:
          - 3
          type: integer
          format: int64
        hasOpenPeers:
          description: 'Whoever reaches the nodes'' own port is taken for one of them, and gets around
            all users: there is neither PEER_TLS_MODE=required nor a CLUSTER_SECRET_FILE without a line
            -.'
          examples:
          - false
          type: boolean
        visitors:
          description: Within a day, while users were optional, the latest first; of this node alone.
          type: array
          items:
            $ref: '#/components/schemas/VisitorItem'
      required:
      - isLeader
      - leaderId
      - mode
      - users
      - hasOpenPeers
      - visitors
    ModeBody:
      title: ModeBody
      description: '`password` is that of the user `root`: whoever closes the door has the key.'
      type: object
      properties:
        mode:
          description: '`off`: everybody may do everything. `optional`: the same, but whoever would be
            refused is noted, and only root changes users. `on`: users count.'
          examples:
          - 'on'
          enum:
          - 'off'
          - 'on'
          - optional
        password:
          description: Password of `root`; needed for `on`.
          type: string
      required:
      - mode
      additionalProperties: false
    NamesAnswer:
      title: NamesAnswer
      description: A page of names that somebody claims, in the order of their percent-encoded form.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        names:
          type: array
          items:
            description: 'Of the lock or the election: any text.'
            examples:
            - reports/daily
            type: string
        more:
          description: Whether there are more behind the last one here.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - names
      - more
    NewTokenAnswer:
      title: NewTokenAnswer
      description: 'The token: keep it now.'
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        id:
          description: Id of a token, which is no secret.
          examples:
          - 9f86d081884c7d65
          type: string
        token:
          description: 'The secret for the header `Authorization: Bearer …`; it is shown this once.'
          examples:
          - kvt_9f86d081884c7d65_2a_60303ae2…
          type: string
        endsInSeconds:
          description: 'Absent: it does not end by itself.'
          type: number
          format: double
      required:
      - isLeader
      - leaderId
      - requestId
      - id
      - token
    NodeInfo:
      title: NodeInfo
      description: Where the answering node stands.
      type: object
      properties:
        nodeId:
          description: SELF_ID of this node.
          examples:
          - Node-1
          type: string
        clusterId:
          description: Identity of the cluster.
          type: string
        role:
          description: follower, pre-candidate, candidate or leader.
          examples:
          - leader
          type: string
        currentTerm:
          description: Raft term.
          examples:
          - 3
          type: integer
          format: int64
        commitIndex:
          description: Last committed log index.
          examples:
          - 118
          type: integer
          format: int64
        lastApplied:
          description: Last applied log index.
          examples:
          - 118
          type: integer
          format: int64
        lastIndex:
          description: Last log index stored here.
          examples:
          - 118
          type: integer
          format: int64
        lastTerm:
          description: Term of the entry at `lastIndex`; 0 without any.
          examples:
          - 3
          type: integer
          format: int64
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        nextIndex:
          description: 'Leader: next log index for each of `members`; empty elsewhere.'
          type: array
          items:
            type: integer
            format: int64
        matchIndex:
          description: 'Leader: last index stored by each of `members`; empty elsewhere.'
          type: array
          items:
            type: integer
            format: int64
        members:
          description: Peer addresses of all members, this node's included.
          type: array
          items:
            type: string
        peers:
          description: 'Leader: its followers; empty elsewhere.'
          type: array
          items:
            $ref: '#/components/schemas/Peer'
      required:
      - nodeId
      - clusterId
      - role
      - currentTerm
      - commitIndex
      - lastApplied
      - lastIndex
      - lastTerm
      - revision
      - nextIndex
      - matchIndex
      - members
      - peers
    Operation:
      type: object
      description: A put, a delete or a get.
      properties:
        put:
          $ref: '#/components/schemas/PutOperation'
        delete:
          $ref: '#/components/schemas/DeleteOperation'
        get:
          $ref: '#/components/schemas/GetOperation'
      additionalProperties: false
      minProperties: 1
      maxProperties: 1
    PasswordBody:
      title: PasswordBody
      description: A new password; all tokens of the user end.
      type: object
      properties:
        password:
          description: 12 characters at least.
          examples:
          - correct horse battery
          type: string
        currentPassword:
          description: 'The current one: needed from users who change their own and came by a token or
            certificate, unless they are root.'
          examples:
          - incorrect donkey battery
          type: string
      required:
      - password
      additionalProperties: false
    Peer:
      title: Peer
      description: A follower as the leader sees it.
      type: object
      properties:
        node:
          description: SELF_ID of the peer.
          examples:
          - Node-2
          type: string
        nextIndex:
          description: Next log index to send.
          examples:
          - 119
          type: integer
          format: int64
        matchIndex:
          description: Last index known stored there.
          examples:
          - 118
          type: integer
          format: int64
      required:
      - node
      - nextIndex
      - matchIndex
    PermissionBody:
      title: PermissionBody
      description: Give `key`, `prefix`, or `start` and `end`; an empty prefix means all keys.
      type: object
      properties:
        access:
          description: What is allowed.
          examples:
          - both
          enum:
          - both
          - read
          - write
        key:
          type: string
        prefix:
          type: string
        start:
          type: string
        end:
          type: string
      required:
      - access
      additionalProperties: false
    PermissionItem:
      title: PermissionItem
      description: What is allowed with one key, or with those that have a prefix or are in a range.
      type: object
      properties:
        access:
          description: What is allowed.
          examples:
          - both
          enum:
          - both
          - read
          - write
        key:
          type: string
        prefix:
          type: string
        start:
          type: string
        end:
          type: string
      required:
      - access
    Position:
      title: Position
      description: Where a body stops being JSON; ``byte`` from 0, ``line`` and ``column`` from 1.
      type: object
      properties:
        byte:
          type: integer
          format: int64
        line:
          type: integer
          format: int64
        column:
          type: integer
          format: int64
      required:
      - byte
      - line
      - column
    Problem:
      title: Problem
      description: 'An error: RFC 9457, and the fields that every answer has.


        Every 4xx, 503 and 507 means that nothing was applied; after a 500 or 504 the

        outcome is unknown.'
      type: object
      properties:
        type:
          description: Identifies the kind of problem.
          type: string
        title:
          description: The kind of problem in words.
          type: string
        status:
          description: The HTTP status.
          type: integer
          format: int64
        detail:
          description: What was wrong this time, and what to do.
          type: string
        instance:
          description: Path of the request.
          examples:
          - /key/colour
          type: string
        error:
          description: Same as `detail`.
          type: string
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        success:
          description: Whether the command did what it was asked to.
          type: boolean
        message:
          description: '`success`, or why not: `key not found`, `old value does not match`, `key "K" doesn''t
            exist`.'
          examples:
          - success
          type: string
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        position:
          description: Where the body stops being JSON.
          $ref: '#/components/schemas/Position'
        modRevision:
          description: 'Of a precondition that does not hold: revision at which the key was last written,
            0 if it does not exist.'
          examples:
          - 42
          type: integer
          format: int64
        oldestRevision:
          description: 'Of a revision that is compacted: the oldest one left.'
          examples:
          - 9000
          type: integer
          format: int64
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader (0 on the leader);
            null if it has not since it started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: everything that was acknowledged so many milliseconds ago is in the
            answer (on a leader about a heartbeat at most, while a majority confirms it); null if this
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied here.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known as committed here.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - type
      - title
      - status
      - detail
      - instance
      - error
      - isLeader
      - leaderId
    ProclaimBody:
      title: ProclaimBody
      description: The leader's lease, and what it has to say now.
      type: object
      properties:
        lease:
          description: 'Id of a lease: 1 to 64 letters, digits, dots, underscores or dashes.'
          examples:
          - worker-7
          pattern: ^[A-Za-z0-9._-]{1,64}$
          type: string
        value:
          description: Any JSON value.
          examples:
          - colour: green
      required:
      - lease
      - value
      additionalProperties: false
    PutBody:
      type: object
      description: What to store, and how long. Exactly one of `value` and `valueBase64`, at most one
        of `lease` and `ttlSeconds`.
      properties:
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          type: string
          pattern: ^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$
          description: 'Instead of `value`: any bytes, in base64 with padding.'
        contentType:
          type: string
          pattern: ^[A-Za-z0-9.+-]{1,60}/[A-Za-z0-9.+-]{1,60}$
          not:
            pattern: ^(application/json|application/x-www-form-urlencoded|multipart/form-data)$
          default: application/octet-stream
          description: 'With `valueBase64`: the media type under which the bytes are given back. Beside
            `value` the default says nothing, and any other is refused.'
        lease:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
          description: The key is deleted when this lease ends. A write without it takes the key out of
            its lease.
        ttlSeconds:
          type: number
          minimum: 1
          maximum: 31536000
          description: 'Instead of `lease`: the key is deleted after so long, unless it is written again.'
          format: double
      additionalProperties: false
    PutOperation:
      type: object
      description: Set a key. Exactly one of `value` and `valueBase64`, at most one of `lease` and `ttlSeconds`.
      properties:
        key:
          type: string
          minLength: 1
          description: Any text; at most KEY_BYTES_MAX bytes of UTF-8.
          examples:
          - colour
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          type: string
          pattern: ^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$
          description: 'Instead of `value`: any bytes, in base64 with padding.'
        contentType:
          type: string
          pattern: ^[A-Za-z0-9.+-]{1,60}/[A-Za-z0-9.+-]{1,60}$
          not:
            pattern: ^(application/json|application/x-www-form-urlencoded|multipart/form-data)$
          default: application/octet-stream
          description: 'With `valueBase64`: the media type under which the bytes are given back. Beside
            `value` the default says nothing, and any other is refused.'
        lease:
          type: string
          pattern: ^[A-Za-z0-9._-]{1,64}$
          description: The key is deleted when this lease ends. A write without it takes the key out of
            its lease.
        ttlSeconds:
          type: number
          minimum: 1
          maximum: 31536000
          description: 'Instead of `lease`: the key is deleted after so long, unless it is written again.'
          format: double
      additionalProperties: false
      required:
      - key
    ReadAnswer:
      title: ReadAnswer
      description: The value of a key, and the revisions that made it.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        success:
          description: Whether the command did what it was asked to.
          type: boolean
        message:
          description: '`success`, or why not: `key not found`, `old value does not match`, `key "K" doesn''t
            exist`.'
          examples:
          - success
          type: string
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: 'Instead of `value`: bytes that are not JSON, in base64.'
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of what is not JSON.
          examples:
          - image/png
          type: string
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Writes since the key was created, from 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease whose end deletes the key; absent if none.
          examples:
          - worker-7
          type: string
        lastContactMs:
          description: 'Stale reads: milliseconds since this node last heard from a leader (0 on the leader);
            null if it has not since it started.'
          examples:
          - 12
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        behindMs:
          description: 'Stale reads: everything that was acknowledged so many milliseconds ago is in the
            answer (on a leader about a heartbeat at most, while a majority confirms it); null if this
            node has not caught up since it started.'
          examples:
          - 15
          anyOf:
          - type: integer
            format: int64
          - type: 'null'
        appliedIndex:
          description: 'Stale reads: last log index applied here.'
          examples:
          - 118
          type: integer
          format: int64
        commitIndex:
          description: 'Stale reads: last log index known as committed here.'
          examples:
          - 118
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - success
      - message
      - revision
      - createRevision
      - modRevision
      - version
    ReleaseAnswer:
      title: ReleaseAnswer
      description: The claim is not there any more.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        released:
          description: Whether there was one.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - released
    RevokeAnswer:
      title: RevokeAnswer
      description: It is over.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        deleted:
          description: Keys that were deleted at once, at most 10,000; the others follow.
          examples:
          - 3
          type: integer
          format: int64
      required:
      - isLeader
      - leaderId
      - requestId
      - revision
      - deleted
    RoleAnswer:
      title: RoleAnswer
      description: One role.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: Name of a role.
          examples:
          - jobs
          type: string
        permissions:
          description: What it allows to do with which keys.
          type: array
          items:
            $ref: '#/components/schemas/PermissionItem'
        isFixed:
          description: Whether it comes with kvorum.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - permissions
      - isFixed
    RoleChangeItem:
      title: RoleChangeItem
      description: Since when a member was what, until the change before this one in the list.
      type: object
      properties:
        state:
          description: As in the member's `state`; never `unknown`.
          examples:
          - leader
          type: string
        term:
          description: Raft term at that moment.
          examples:
          - 3
          type: integer
          format: int64
        ageMs:
          description: How long ago it was, in ms.
          examples:
          - 13000
          type: integer
          format: int64
      required:
      - state
      - term
      - ageMs
    RoleItem:
      title: RoleItem
      description: One role; a fixed one cannot be changed, and allows more than keys.
      type: object
      properties:
        name:
          description: Name of a role.
          examples:
          - jobs
          type: string
        permissions:
          description: What it allows to do with which keys.
          type: array
          items:
            $ref: '#/components/schemas/PermissionItem'
        isFixed:
          description: Whether it comes with kvorum.
          type: boolean
      required:
      - name
      - permissions
      - isFixed
    RolesAnswer:
      title: RolesAnswer
      description: 'All roles: those that were added, by name, then the fixed ones.'
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        roles:
          type: array
          items:
            $ref: '#/components/schemas/RoleItem'
      required:
      - isLeader
      - leaderId
      - requestId
      - roles
    RotateBody:
      title: RotateBody
      description: The former secret stays valid for `overlapSeconds`, the token for `lastsSeconds` from
        now.
      type: object
      properties:
        overlapSeconds:
          description: '0: it ends now.'
          examples:
          - 86400
          type: integer
          default: 0
          format: int64
        lastsSeconds:
          description: '0: as long as it would have been.'
          examples:
          - 7776000
          type: integer
          default: 0
          format: int64
      required: []
      additionalProperties: false
    StoreItem:
      title: StoreItem
      description: What the answering node's store holds.
      type: object
      properties:
        keys:
          description: How many there are.
          examples:
          - 1204
          type: integer
          format: int64
        sizeBytes:
          description: What all keys count for the quota.
          examples:
          - 98304
          type: integer
          format: int64
        quotaBytes:
          description: 'Bound of `sizeBytes`; 0: none.'
          examples:
          - 2147483648
          type: integer
          format: int64
        isFull:
          description: 'The quota was reached: writes that make the store larger are refused until it
            has shrunk to 90 % of it.'
          type: boolean
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        compactedRevision:
          description: The oldest revision that can be read.
          examples:
          - 12
          type: integer
          format: int64
        historyRevisions:
          description: Revisions that history keeps.
          examples:
          - 30
          type: integer
          format: int64
        historyBytes:
          description: What they take.
          examples:
          - 8192
          type: integer
          format: int64
        leases:
          description: How many there are.
          examples:
          - 3
          type: integer
          format: int64
        watchers:
          description: Watches open on this node.
          examples:
          - 5
          type: integer
          format: int64
        formatLevel:
          description: The format of what the cluster stores. It is raised once all members run a release
            that knows the next one; older releases are refused from then on.
          examples:
          - 4
          type: integer
          format: int64
        formatLevelMax:
          description: The newest one that this node's release knows.
          examples:
          - 4
          type: integer
          format: int64
      required:
      - keys
      - sizeBytes
      - quotaBytes
      - isFull
      - revision
      - compactedRevision
      - historyRevisions
      - historyBytes
      - leases
      - watchers
      - formatLevel
      - formatLevelMax
    StreamEvent:
      title: StreamEvent
      description: One server-sent event; which data it carries is told by the operation.
      type: object
      properties:
        event:
          description: Its type.
          enum:
          - bookmark
          - cancelled
          - change
          - leader
          - opened
        data:
          description: JSON text.
          examples:
          - '{"revision":41}'
          type: string
        id:
          description: Revision to go on behind.
          examples:
          - '41'
          type: string
        retry:
          description: Milliseconds before connecting again.
          examples:
          - 1000
          type: integer
          format: int64
      required:
      - event
      - data
    SwapBody:
      title: SwapBody
      description: What the key must hold, compared deeply, numbers as numbers; and what to store then.
      type: object
      properties:
        oldValue:
          description: Any JSON value.
          examples:
          - colour: green
        newValue:
          description: Any JSON value.
          examples:
          - colour: green
      required:
      - oldValue
      - newValue
    TokenBody:
      title: TokenBody
      description: A token for a program; without `user` for whoever asks.
      type: object
      properties:
        name:
          description: What it is for, or where.
          examples:
          - nightly backup
          type: string
        user:
          description: Name of a user.
          examples:
          - ann
          type: string
        lastsSeconds:
          description: 'How long it is valid; 0: until it is revoked.'
          examples:
          - 7776000
          type: integer
          default: 7776000
          format: int64
      required:
      - name
      additionalProperties: false
    TokenItem:
      title: TokenItem
      description: One token, without its secret.
      type: object
      properties:
        id:
          description: Id of a token, which is no secret.
          examples:
          - 9f86d081884c7d65
          type: string
        user:
          description: Name of a user.
          examples:
          - ann
          type: string
        name:
          description: What it is for, or where.
          examples:
          - nightly backup
          type: string
        isLogin:
          description: It ends some time after its last use.
          type: boolean
        ageSeconds:
          description: Since it was made.
          examples:
          - 3600
          type: number
          format: double
        endsInSeconds:
          description: 'Absent: it does not end by itself.'
          type: number
          format: double
        unusedSeconds:
          description: 'Since it was used, about; absent: never.'
          type: number
          format: double
        hasTwoSecrets:
          description: A former secret is still valid.
          examples:
          - false
          type: boolean
          default: false
      required:
      - id
      - user
      - name
      - isLogin
      - ageSeconds
    TokensAnswer:
      title: TokensAnswer
      description: Tokens, the oldest first.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        tokens:
          type: array
          items:
            $ref: '#/components/schemas/TokenItem'
      required:
      - isLeader
      - leaderId
      - requestId
      - tokens
    TransferBody:
      title: TransferBody
      description: 'Who shall lead: a voter''s id, address or name; null for whoever is fit.'
      type: object
      properties:
        target:
          examples:
          - Node-2
          anyOf:
          - type: string
          - type: 'null'
          default: null
      required: []
    TxnAnswer:
      title: TxnAnswer
      description: The transaction is committed and applied.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        succeeded:
          description: 'Whether all comparisons held: `then` was done, not `else`.'
          type: boolean
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        results:
          description: One for each operation that was done, in order; absent if what it read is compacted
            (of a repeated request), or more than 64 MiB.
          type: array
          items:
            $ref: '#/components/schemas/TxnOpResult'
      required:
      - isLeader
      - leaderId
      - requestId
      - succeeded
      - revision
    TxnBody:
      type: object
      description: If all of `compare` hold, `then` is done, otherwise `else`; all at one revision.
      properties:
        compare:
          type: array
          items:
            $ref: '#/components/schemas/Compare'
          maxItems: 512
          description: 'None: `then` is done in any case.'
        then:
          type: array
          items:
            $ref: '#/components/schemas/Operation'
          maxItems: 512
          description: No key may be written by two of them.
        else:
          type: array
          items:
            $ref: '#/components/schemas/Operation'
          maxItems: 512
          description: No key may be written by two of them.
      additionalProperties: false
      minProperties: 1
    TxnDeleted:
      title: TxnDeleted
      description: How many keys a deletion met.
      type: object
      properties:
        deleted:
          description: Keys that were there.
          examples:
          - 2
          type: integer
          format: int64
      required:
      - deleted
    TxnOpResult:
      title: TxnOpResult
      description: 'What one operation did: the member is named as the operation is.'
      type: object
      properties:
        put:
          $ref: '#/components/schemas/TxnPut'
        delete:
          $ref: '#/components/schemas/TxnDeleted'
        get:
          $ref: '#/components/schemas/TxnRead'
      required: []
    TxnPut:
      title: TxnPut
      description: A put has nothing to tell.
      type: object
      properties: {}
      required: []
    TxnRead:
      title: TxnRead
      description: Keys as they were before the writes of the transaction.
      type: object
      properties:
        items:
          type: array
          items:
            $ref: '#/components/schemas/KeyValue'
        more:
          description: Whether there are more keys than `limit`.
          type: boolean
      required:
      - items
      - more
    UserAnswer:
      title: UserAnswer
      description: One user.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        name:
          description: Name of a user.
          examples:
          - ann
          type: string
        roles:
          description: Names of roles.
          examples:
          - - jobs
          type: array
          items:
            type: string
        hasPassword:
          description: Whether there is one.
          type: boolean
      required:
      - isLeader
      - leaderId
      - requestId
      - name
      - roles
      - hasPassword
    UserBody:
      title: UserBody
      description: A new user. Without a password they come by token or certificate.
      type: object
      properties:
        password:
          description: 12 characters at least.
          examples:
          - correct horse battery
          type: string
        roles:
          description: Names of roles.
          examples:
          - - jobs
          type: array
          items:
            type: string
      required: []
      additionalProperties: false
    UserItem:
      title: UserItem
      description: One user.
      type: object
      properties:
        name:
          description: Name of a user.
          examples:
          - ann
          type: string
        roles:
          description: Names of roles.
          examples:
          - - jobs
          type: array
          items:
            type: string
        hasPassword:
          description: Whether there is one.
          type: boolean
      required:
      - name
      - roles
      - hasPassword
    UsersAnswer:
      title: UsersAnswer
      description: All users, by name.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        users:
          type: array
          items:
            $ref: '#/components/schemas/UserItem'
      required:
      - isLeader
      - leaderId
      - requestId
      - users
    VisitorItem:
      title: VisitorItem
      description: Somebody who would be refused if users counted.
      type: object
      properties:
        user:
          description: Name of a user.
          examples:
          - ann
          type: string
        address:
          description: Where from.
          examples:
          - 10.0.0.7
          type: string
        reason:
          description: What would be refused, and why.
          type: string
        requests:
          description: How many there were.
          examples:
          - 3
          type: integer
          format: int64
        lastSeenSeconds:
          description: How long ago the last one was.
          examples:
          - 12.5
          type: number
          format: double
      required:
      - address
      - reason
      - requests
      - lastSeenSeconds
    WatchBookmark:
      title: WatchBookmark
      description: 'Data of `bookmark`: up to this revision nothing more will come.'
      type: object
      properties:
        revision:
          description: All changes at or below it were sent; also the event's id.
          examples:
          - 57
          type: integer
          format: int64
      required:
      - revision
    WatchCancelled:
      title: WatchCancelled
      description: 'Data of `cancelled`, the last event: why the stream ends, and how to go on.'
      type: object
      properties:
        reason:
          description: '`compacted`: the history that is needed is forgotten; `lagging`: the stream was
            read too slowly; `stopping`: the node stops; `forbidden`: the user may not read these keys
            any more, or has to sign in again.'
          enum:
          - compacted
          - forbidden
          - lagging
          - stopping
        resumeRevision:
          description: Watch on from here (`fromRevision`); after `compacted`, read the keys anew first.
          examples:
          - 43
          type: integer
          format: int64
        detail:
          description: The reason in words.
          type: string
      required:
      - reason
      - resumeRevision
      - detail
    WatchChange:
      title: WatchChange
      description: 'Data of `change`: everything that one revision did to the keys that are watched.'
      type: object
      properties:
        revision:
          description: Revision of the store that made the change.
          examples:
          - 42
          type: integer
          format: int64
        events:
          description: In the order they were written.
          type: array
          items:
            $ref: '#/components/schemas/WatchEvent'
      required:
      - revision
      - events
    WatchEvent:
      title: WatchEvent
      description: One key that was put, with what it holds now, or deleted.
      type: object
      properties:
        type:
          description: What was done to the key.
          enum:
          - delete
          - put
        key:
          description: The key.
          examples:
          - colour
          type: string
        value:
          description: Any JSON value.
          examples:
          - colour: green
        valueBase64:
          description: 'Instead of `value`: bytes that are not JSON, in base64.'
          examples:
          - iVBO
          type: string
        contentType:
          description: Media type of what is not JSON.
          examples:
          - image/png
          type: string
        preview:
          description: 'With `preview`, instead of the value: its first characters; absent if it is no
            text.'
          examples:
          - '{"colour":"gre'
          type: string
        sizeBytes:
          description: 'With `preview`: of the whole value.'
          examples:
          - 18
          type: integer
          format: int64
        createRevision:
          description: Revision at which the key was created.
          examples:
          - 7
          type: integer
          format: int64
        modRevision:
          description: Revision at which the key was last written.
          examples:
          - 42
          type: integer
          format: int64
        version:
          description: Writes since the key was created, from 1.
          examples:
          - 3
          type: integer
          format: int64
        lease:
          description: Lease whose end deletes the key; absent if none.
          examples:
          - worker-7
          type: string
        previous:
          description: 'With `previous=true`: what the key held before, null if it did not exist.'
          anyOf:
          - $ref: '#/components/schemas/KeyValue'
          - type: 'null'
      required:
      - type
      - key
    WatchOpened:
      title: WatchOpened
      description: Data of `opened`, the first event.
      type: object
      properties:
        revision:
          description: Revision of this node's store now.
          examples:
          - 41
          type: integer
          format: int64
      required:
      - revision
    WriteAnswer:
      title: WriteAnswer
      description: The write is committed and applied.
      type: object
      properties:
        isLeader:
          description: Whether the node that answered leads the cluster.
          type: boolean
        leaderId:
          description: SELF_ID of the leader as far as this node knows; empty while there is none.
          examples:
          - Node-1
          type: string
        requestId:
          description: 'Names this request: look it up at `/command/{id}`, or send the request again with
            it as `Idempotency-Key`.'
          examples:
          - 2a599fd1f6949ec5-1
          type: string
        success:
          description: Whether the command did what it was asked to.
          type: boolean
        message:
          description: '`success`, or why not: `key not found`, `old value does not match`, `key "K" doesn''t
            exist`.'
          examples:
          - success
          type: string
        revision:
          description: 'Revision of the store: the one that the write made, or the one that was read.'
          examples:
          - 42
          type: integer
          format: int64
        previous:
          description: 'With `previous=true`: what the key held before, null if it did not exist; absent
            if that is compacted (of a repeated request).'
          anyOf:
          - $ref: '#/components/schemas/KeyValue'
          - type: 'null'
      required:
      - isLeader
      - leaderId
      - requestId
      - success
      - message
      - revision
    WriteOperation:
      type: object
      description: A put or a delete.
      properties:
        put:
          $ref: '#/components/schemas/PutOperation'
        delete:
          $ref: '#/components/schemas/DeleteOperation'
      additionalProperties: false
      minProperties: 1
      maxProperties: 1
  parameters:
    Key:
      name: key
      in: path
      required: true
      description: 'Any UTF-8 text, percent-encoded; at most KEY_BYTES_MAX bytes (1024 unless configured)
        once decoded. It may contain `/`, encoded or not, and is never normalised: `a//b` and `a/b` are
        two keys.'
      schema:
        type: string
        minLength: 1
      example: colour
    RequestIdInPath:
      name: id
      in: path
      required: true
      description: The `requestId` of an answer, or the Idempotency-Key of a request; percent-encoded.
      schema:
        type: string
        minLength: 1
        maxLength: 128
      example: order-4711-put
    MemberInPath:
      name: id
      in: path
      required: true
      description: 'Id, address or name (SELF_ID) of a member, percent-encoded: `#` is `%23`. An address
        or a name must fit one member only.'
      schema:
        type: string
        minLength: 1
      example: Node-3
    Consistency:
      name: consistency
      in: query
      description: '`linearizable`: sees every write acknowledged before the request began; costs one
        round trip to a majority. `stale`: what this node has now; the answer says how far behind that
        may be. A revision that this node has not reached yet is waited for.'
      schema:
        type: string
        enum:
        - linearizable
        - stale
        default: linearizable
    CommandConsistency:
      name: consistency
      in: query
      description: '`linearizable`: a node that does not know the request catches up before it says so.
        `stale`: only what this node knows now.'
      schema:
        type: string
        enum:
        - linearizable
        - stale
        default: linearizable
    SnapshotConsistency:
      name: consistency
      in: query
      description: '`linearizable`: everything acknowledged before the request. `stale`: what this node
        has, also without a leader.'
      schema:
        type: string
        enum:
        - linearizable
        - stale
        default: linearizable
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: 'The request id: 1 to 128 visible ASCII characters, quoted or bare. A write with an
        id that was used before applies nothing and gets the first outcome again, on any node, while outcomes
        are kept (OUTCOMES_COUNT_MAX, OUTCOMES_AGE_S_MAX). Such an answer has the header `Idempotent-Replayed:
        true`, unless the node took the request before it had heard of that outcome.'
      schema:
        type: string
        minLength: 1
        maxLength: 130
      examples:
        none:
          summary: a new request
          value: ''
        chosen:
          summary: a request that may be repeated
          value: order-4711-put
    Prefer:
      name: Prefer
      in: header
      description: '`respond-async` (RFC 7240): answer 202 at once; the outcome is then found at `/command/{requestId}`.'
      schema:
        type: string
      examples:
        wait:
          summary: wait for the outcome
          value: ''
        async:
          summary: answer at once
          value: respond-async
    LogFrom:
      name: from
      in: query
      description: Index of the first entry. Below `firstIndex` the page begins with the first one there
        is.
      schema:
        type: integer
        minimum: 1
        default: 1
        format: int64
    LogLimit:
      name: limit
      in: query
      description: Log entries in the page, at most.
      schema:
        type: integer
        minimum: 1
        maximum: 1000
        default: 100
        format: int64
    Verbose:
      name: verbose
      in: query
      description: Say more than `ok`, whatever its value is.
      schema:
        title: Anything
      allowEmptyValue: true
      example: ''
    StartWait:
      name: startWaitMs
      in: query
      description: While this node starts, wait for so many milliseconds until it is ready. From then
        on every answer comes at once.
      schema:
        type: integer
        minimum: 0
        maximum: 60000
        default: 0
        format: int64
    AtRevision:
      name: revision
      in: query
      description: Show the state as of this revision of the store; by default the present one.
      schema:
        type: integer
        minimum: 1
        maximum: 9223372036854775807
        format: int64
    IfNoneMatchRead:
      name: If-None-Match
      in: header
      description: Answer 304, without a body, if this is the ETag still.
      schema:
        type: string
      examples:
        none:
          summary: no condition
          value: ''
        any:
          summary: any state of the key
          value: '*'
        one:
          summary: the state with this modRevision
          value: '"42"'
    IfMatch:
      name: If-Match
      in: header
      description: 'Write only if this is the ETag (the `modRevision`) still; `*`: if it exists.'
      schema:
        type: string
        pattern: ^([*]|"[1-9][0-9]{0,17}")?$
      examples:
        none:
          summary: no condition
          value: ''
        any:
          summary: any state of the key
          value: '*'
        one:
          summary: the state with this modRevision
          value: '"42"'
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: '`*`: write only if the key does not exist; an ETag: if that is not it.'
      schema:
        type: string
        pattern: ^([*]|"[1-9][0-9]{0,17}")?$
      examples:
        none:
          summary: no condition
          value: ''
        any:
          summary: any state of the key
          value: '*'
        one:
          summary: the state with this modRevision
          value: '"42"'
    Previous:
      name: previous
      in: query
      description: Show what the key held before.
      schema:
        type: boolean
        default: false
    LeaseOfKey:
      name: lease
      in: query
      description: 'For a value that is sent as it is: the key is deleted when this lease ends.'
      schema:
        type: string
        pattern: ^[A-Za-z0-9._-]{1,64}$
    TtlSeconds:
      name: ttlSeconds
      in: query
      description: 'For a value that is sent as it is: the key is deleted after so long, unless it is
        written again. Not with `lease`.'
      schema:
        type: number
        minimum: 1
        maximum: 31536000
        format: double
    SelectKey:
      name: key
      in: query
      description: This key only.
      schema:
        type: string
        minLength: 1
    SelectPrefix:
      name: prefix
      in: query
      description: 'All keys that begin with it; empty: every key.'
      schema:
        type: string
      example: config/
    SelectStart:
      name: start
      in: query
      description: All keys from this one on.
      schema:
        type: string
    SelectEnd:
      name: end
      in: query
      description: All keys up to, but without, this one.
      schema:
        type: string
    PageLimit:
      name: limit
      in: query
      description: Keys in the page, at most; a page of large values ends earlier.
      schema:
        type: integer
        minimum: 1
        maximum: 10000
        default: 100
        format: int64
    PageCursor:
      name: cursor
      in: query
      description: Of the page before. It fixes keys, revision and direction, which may be repeated or
        left out.
      schema:
        type: string
      examples:
        first:
          summary: the first page
          value: ''
    Reverse:
      name: reverse
      in: query
      description: Last key first.
      schema:
        type: boolean
        default: false
    KeysOnly:
      name: keysOnly
      in: query
      description: Leave the values out.
      schema:
        type: boolean
        default: false
    CountOnly:
      name: countOnly
      in: query
      description: Only count the keys, with `delimiter` also those of each folder; not with parameters
        of pages.
      schema:
        type: boolean
        default: false
    PageOffset:
      name: offset
      in: query
      description: Begin behind so many keys of the range, as it is now; the answer then has its `count`.
        Not with `cursor` or `revision`.
      schema:
        type: integer
        minimum: 0
        maximum: 9223372036854775807
        format: int64
    Delimiter:
      name: delimiter
      in: query
      description: 'One character, as `/`: show one level below `prefix`, and what lies deeper as `folders`.
        An answer looks at some 50,000 keys, and shows them as they are now.'
      schema:
        type: string
        maxLength: 1
      examples:
        none:
          summary: no folders
          value: ''
    Contains:
      name: contains
      in: query
      description: 'Only keys whose names contain this text, behind `prefix` if there is one. An answer
        looks at some 10,000 keys: it may have no items and still a `cursor`. Repeat this with it.'
      schema:
        type: string
      examples:
        none:
          summary: all keys
          value: ''
    HistoryOf:
      name: key
      in: query
      description: Whose history.
      schema:
        type: string
        minLength: 1
      required: true
      example: colour
    BeforeRevision:
      name: before
      in: query
      description: Only changes of lower revisions.
      schema:
        type: integer
        minimum: 1
        maximum: 9223372036854775807
        format: int64
    Preview:
      name: preview
      in: query
      description: Show so many characters of each value, as `preview`, and its `sizeBytes`.
      schema:
        type: integer
        minimum: 1
        maximum: 1000
        format: int64
    DeleteLimit:
      name: limit
      in: query
      description: 'Delete the first so many keys. Without it: all, which fails if they are more than
        10,000.'
      schema:
        type: integer
        minimum: 1
        maximum: 10000
        format: int64
    DeleteAll:
      name: all
      in: query
      description: Say so if every key of the store is to be deleted.
      schema:
        type: boolean
        default: false
    LeaseInPath:
      name: id
      in: path
      required: true
      description: Id of the lease.
      schema:
        type: string
        pattern: ^[A-Za-z0-9._-]{1,64}$
      example: worker-7
    LeaseAfter:
      name: after
      in: query
      description: The id behind which the page begins.
      schema:
        type: string
    LeaseOfClaim:
      name: lease
      in: query
      description: Whose claim.
      schema:
        type: string
        pattern: ^[A-Za-z0-9._-]{1,64}$
      required: true
      example: worker-7
    NameAfter:
      name: after
      in: query
      description: The name behind which the page begins.
      schema:
        type: string
    ListLimit:
      name: limit
      in: query
      description: Items in the page, at most.
      schema:
        type: integer
        minimum: 1
        maximum: 1000
        default: 100
        format: int64
    KeysOfLease:
      name: keys
      in: query
      description: Show the keys too, the first 10,000 of them.
      schema:
        type: boolean
        default: false
    LockName:
      name: name
      in: path
      required: true
      description: 'Of the lock: any UTF-8 text of at most 256 bytes, percent-encoded; a slash is `%2F`.'
      schema:
        type: string
        minLength: 1
        maxLength: 256
      example: reports
    ElectionName:
      name: name
      in: path
      required: true
      description: 'Of the election: any UTF-8 text of at most 256 bytes, percent-encoded; a slash is
        `%2F`.'
      schema:
        type: string
        minLength: 1
        maxLength: 256
      example: scheduler
    FromRevision:
      name: fromRevision
      in: query
      description: 'Begin with the changes of this revision, which may be the next one of the store. Without
        it: what happens from now on.'
      schema:
        type: integer
        minimum: 1
        format: int64
    WatchTypes:
      name: types
      in: query
      description: Tell only of these.
      schema:
        type: array
        items:
          type: string
          enum:
          - put
          - delete
        minItems: 1
      style: form
      explode: false
    HeartbeatSeconds:
      name: heartbeatSeconds
      in: query
      description: After so long without an event a comment (or a bookmark) shows that the stream lives.
      schema:
        type: integer
        minimum: 1
        maximum: 300
        default: 15
        format: int64
    Bookmarks:
      name: bookmarks
      in: query
      description: Heartbeats are events that tell up to which revision everything was sent.
      schema:
        type: boolean
        default: false
    LastEventId:
      name: Last-Event-ID
      in: header
      description: Go on behind the event with this id; sent by `EventSource` when it connects again,
        and stronger than `fromRevision`.
      schema:
        type: string
        pattern: ^[0-9]{0,18}$
    UserInPath:
      name: name
      in: path
      description: Name of the user, percent-encoded.
      schema:
        type: string
        minLength: 1
      required: true
      example: ann
    RoleInPath:
      name: name
      in: path
      description: Name of the role, percent-encoded.
      schema:
        type: string
        minLength: 1
      required: true
      example: jobs
    RoleOfUser:
      name: role
      in: path
      description: Name of the role, percent-encoded.
      schema:
        type: string
        minLength: 1
      required: true
      example: jobs
    TokenInPath:
      name: id
      in: path
      description: Id of the token.
      schema:
        type: string
        minLength: 1
      required: true
      example: 9f86d081884c7d65
    UserOfTokens:
      name: user
      in: query
      description: Only tokens of this user.
      schema:
        type: string
    AllTokens:
      name: all
      in: query
      description: Say so if everybody has to sign in again.
      schema:
        type: boolean
        default: false
  headers:
    Location:
      description: Where the outcome of the request is found.
      schema:
        type: string
      example: /command/2a599fd1f6949ec5-1
    PreferenceApplied:
      description: The preference that was honoured (RFC 7240).
      schema:
        type: string
      example: respond-async
    RetryAfter:
      description: Seconds to wait before trying again.
      schema:
        type: integer
        format: int64
      example: 1
    IdempotentReplayed:
      description: Sent if the answer repeats the outcome of an earlier attempt under the same `Idempotency-Key`.
      schema:
        type: string
      example: 'true'
    Challenge:
      description: How to sign in (RFC 9110). Scripts of web pages are not offered Basic.
      schema:
        type: string
      example: Bearer, Basic realm="kvorum", charset="UTF-8"
    LoginCookie:
      description: 'The token for browsers, which keep it from scripts: after a login with `cookie: true`.
        Its name ends with the cluster''s id. Logging out empties it.'
      schema:
        type: string
      example: kvorum-login-http-5f0c2a9e3b7d1846=kvt_9f86d081884c7d65_2a_60303ae2…; Path=/; HttpOnly;
        SameSite=Strict
    ETag:
      description: The `modRevision` in quotes, for If-Match and If-None-Match; with the bytes `-bytes`
        stands behind it.
      schema:
        type: string
      example: '"42"'
    KeyStoreRevision:
      description: 'With the bytes: revision of the store.'
      schema:
        type: integer
        format: int64
      example: 42
    KeyModRevision:
      description: 'With the bytes: revision of the last write.'
      schema:
        type: integer
        format: int64
      example: 42
    KeyCreateRevision:
      description: 'With the bytes: revision that created the key.'
      schema:
        type: integer
        format: int64
      example: 7
    KeyVersion:
      description: 'With the bytes: writes since the key was created.'
      schema:
        type: integer
        format: int64
      example: 3
    LeaseLocation:
      description: Path of the lease.
      schema:
        type: string
      example: /leases/worker-7
    ContentDisposition:
      description: A name for the file.
      schema:
        type: string
      example: attachment; filename="kvorum-118.snapshot"
    KvorumRevision:
      description: Revision of the store; the backup holds that much at least.
      schema:
        type: integer
        format: int64
      example: 42
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A token of `/auth/…`.
    password:
      type: http
      scheme: basic
      description: A user and the password.
