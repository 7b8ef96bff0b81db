# SPDX-License-Identifier: MIT
# build/dev/stalling/klock, which is built only on request; see CONTRIBUTING.md.
add_executable(klock_stalling EXCLUDE_FROM_ALL ${PROJECT_SOURCE_DIR}/src/main.cpp stalls.cpp)
set_target_properties(klock_stalling PROPERTIES OUTPUT_NAME klock RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/stalling)
target_link_libraries(klock_stalling PRIVATE klock_cli)

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS stalls.cpp)
file(STRINGS stalls.cpp wrapped REGEX "^STALL\\(")
list(TRANSFORM wrapped REPLACE "^STALL\\(([^,]*),.*" "LINKER:--wrap=\\1")
target_link_options(klock_stalling PRIVATE ${wrapped})
