# SPDX-License-Identifier: MIT
# A test has the label of its directory; what tests/run leaves out has the label deep too.
# A test file appears by being written. COST: about the seconds that a long test takes, so that it is started early.
if(KLOCK_SANITIZE MATCHES fuzzer)
  add_subdirectory(fuzz)
  return()
endif()

find_package(GTest REQUIRED)
include(GoogleTest)

set(KLOCK_PYTHON /usr/bin/python3 CACHE FILEPATH "The Python that has pytest, pexpect and redis")

set(test_environment
    "KLOCK=$<TARGET_FILE:klock>"
    "KLOCK_SOURCE_DIR=${PROJECT_SOURCE_DIR}"
    "KLOCK_NODE_MODULES=${PROJECT_SOURCE_DIR}/build/node/node_modules"
    "PYTHONPYCACHEPREFIX=${PROJECT_SOURCE_DIR}/build/python"
    "PYTHONDONTWRITEBYTECODE="  # or that cache stays empty, and each start compiles Python's own library
    "PYTHONHASHSEED=0"  # The quick and the deep run of a file must find its cases in the same order.
    "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1"
    "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/support")
set(cpp_test_timeout 120)
if(KLOCK_SANITIZE)
  set(cpp_test_timeout 360)
  list(APPEND test_environment
       "KLOCK_TEST_SLOW=3"
       "ASAN_OPTIONS=detect_stack_use_after_return=1:handle_sigill=1:exitcode=99"
       "TSAN_OPTIONS=halt_on_error=1:die_after_fork=0:atexit_sleep_ms=50:exitcode=99")
endif()

set(CMAKE_UNITY_BUILD_BATCH_SIZE 16)
# Optimising a test takes longer than running it; and nothing can be fortified without.
add_compile_options(-O0 "SHELL:-U _FORTIFY_SOURCE")

klock_precompile(klock_test_headers filesystem fstream random gtest/gtest.h)
target_link_libraries(klock_test_headers PRIVATE GTest::gtest)

# support/*.cpp is linked to every C++ test, but for command_driver, a program that tests start.
add_executable(command_driver support/command_driver.cpp)
target_link_libraries(command_driver PRIVATE klock_supervise)
file(GLOB support_sources CONFIGURE_DEPENDS support/*.cpp)
list(FILTER support_sources EXCLUDE REGEX "command_driver")
add_library(klock_test_support STATIC ${support_sources})
target_include_directories(klock_test_support PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(klock_test_support PUBLIC klock_cli GTest::gtest)
target_precompile_headers(klock_test_support REUSE_FROM klock_test_headers)
target_compile_definitions(klock_test_support PUBLIC "KLOCK_COMMAND_DRIVER=\"$<TARGET_FILE:command_driver>\"")
target_compile_definitions(klock_test_support PRIVATE "KLOCK_POSTGRES_DATA=\"${CMAKE_CURRENT_SOURCE_DIR}/support/postgres_data\"")

add_custom_target(klock_deep)  # the programs that only `tests/run deep` needs

# klock_test(KIND.NAME [CI | DEEP] [ALONE] [COST SECONDS] [LABELS LABEL...] [ENVIRONMENT NAME=VALUE...] COMMAND WORD...)
# CI is for a deep test that .ci/run has too. ALONE is for a test that needs the processors, or takes them from the others, as
# a compiler does.
function(klock_test name)
  cmake_parse_arguments(PARSE_ARGV 1 test "CI;DEEP;ALONE" COST "LABELS;ENVIRONMENT;COMMAND")
  string(REGEX MATCH "^[^.]+" labels ${name})
  list(APPEND labels ${test_LABELS})
  set(timeout 600)
  if(test_CI)
    list(APPEND labels ci deep)
  elseif(test_DEEP)
    list(APPEND labels deep)
  endif()
  if(deep IN_LIST labels OR KLOCK_SANITIZE)
    set(timeout 3600)
  endif()
  list(PREPEND test_ENVIRONMENT ${test_environment})
  add_test(NAME ${name} COMMAND ${test_COMMAND} WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT ${timeout} RUN_SERIAL ${test_ALONE} COST "${test_COST}"
                                          ENVIRONMENT "${test_ENVIRONMENT}")
endfunction()

# klock_cpp_tests(TARGET DIRECTORY FILTER): one executable for every *_test.cpp below DIRECTORY; each of its tests that
# FILTER lets through is one of ctest's.
function(klock_cpp_tests target directory filter)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${directory}/*_test.cpp)
  if(KLOCK_SANITIZE STREQUAL "thread")
    list(FILTER sources EXCLUDE REGEX "/unit/(cli|config|holder|output|util)/")  # nothing there has a second thread
  endif()
  add_executable(${target} ${sources})
  target_precompile_headers(${target} REUSE_FROM klock_test_headers)
  target_link_libraries(${target} PRIVATE klock_test_support GTest::gtest_main)
  add_dependencies(${target} klock command_driver)
  gtest_discover_tests(${target} DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60 TEST_PREFIX "${directory}."
                       TEST_FILTER ${filter} PROPERTIES TIMEOUT ${cpp_test_timeout} LABELS ${directory})
  # gtest_discover_tests() takes no lists as property values; ctest reads this file after the discovery.
  set(properties ${CMAKE_CURRENT_BINARY_DIR}/${target}_properties.cmake)
  file(GENERATE OUTPUT ${properties} CONTENT
       "set_tests_properties(\${${target}_TESTS} PROPERTIES ENVIRONMENT \"${test_environment}\")\n")
  set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${properties})
endfunction()

# These keep all processors busy, and need them.
set(races *NeverOverlap:*.SurvivesKillsAtAnyMoment:*.ContendersTakeTurns)
# These allow a process a tenth of a second to react, which it does not get beside other tests.
set(deadlines Deadline.StopsWithTermFirstAndIsDeadBeforeIt:Deadline.AWillingCommandGoesAtTheFirstWord)
# These need every shell, or try a great many inputs.
set(products ShellQuote.*:SplitWords.SurvivesAnything:RedactUrl.KeepsTheSecretInEvery*)
klock_cpp_tests(klock_unit_tests unit *-${races}:${deadlines}:${products})
klock_test(unit.products DEEP COST 20 COMMAND klock_unit_tests --gtest_brief=1 --gtest_filter=${products})
klock_test(unit.races DEEP ALONE COMMAND klock_unit_tests --gtest_brief=1 --gtest_filter=${races})
klock_test(unit.deadlines DEEP ALONE COMMAND klock_unit_tests --gtest_brief=1 --gtest_filter=${deadlines})
if(NOT KLOCK_SANITIZE STREQUAL "thread")
  add_subdirectory(unit/store/rules/simulation)
  add_subdirectory(unit/app/simulation)
endif()

set(redis_setups Cluster NoScripts RedisSocket Redlock Sentinel Tls)
list(JOIN redis_setups ":*/" on_setups)
klock_cpp_tests(klock_conformance conformance *-*/Postgres:*/${on_setups})
foreach(setup IN LISTS redis_setups)
  klock_test(conformance.${setup} DEEP COST 60 COMMAND klock_conformance --gtest_brief=1 --gtest_filter=*/${setup})
endforeach()
# These run in one process, where they share their server. Each member of a crowd costs that server a process.
set(crowds *Threads*/Postgres:*ExcludeEachOther/Postgres)
klock_test(conformance.Postgres COST 100 COMMAND klock_conformance --gtest_brief=1 --gtest_filter=*/Postgres-${crowds})
klock_test(conformance.Postgres_crowds DEEP COST 60 COMMAND klock_conformance --gtest_brief=1 --gtest_filter=${crowds})

set(pytest ${KLOCK_PYTHON} -m pytest -q --tb=short -p no:cacheprovider -p klock_no_skips)
add_subdirectory(e2e)
add_subdirectory(stalls)

# The rest needs no sanitizer, or does not bear one.
if(KLOCK_SANITIZE)
  return()
endif()

add_subdirectory(house)
add_subdirectory(fault)
add_subdirectory(package)
klock_test(model.handover DEEP ALONE COMMAND ${KLOCK_PYTHON} model/check.py)
# It builds the release preset if that is not there, and makes a Debian root once.
klock_test(package.debian DEEP ALONE COMMAND ${KLOCK_PYTHON} package/check.py)
set_tests_properties(package.debian PROPERTIES FIXTURES_SETUP release)

# With each other server that tests/fetch-servers has got: what goes over one server, and what asks it about itself. With the
# oldest and the newest, every store.
file(GLOB servers CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/build/servers/*/redis-server)
foreach(server IN LISTS servers)
  get_filename_component(name ${server} DIRECTORY)
  get_filename_component(name ${name} NAME)
  set(there DEEP COST 60 LABELS redis_versions ENVIRONMENT KLOCK_TEST_SERVER=${server})
  set(stores Redis)
  if(name STREQUAL redis-6.2 OR name STREQUAL valkey-9)
    list(APPEND stores Tls Sentinel Cluster Redlock)
  endif()
  foreach(store IN LISTS stores)
    klock_test(conformance.${name}.${store} ${there} COMMAND klock_conformance --gtest_brief=1 --gtest_filter=*/${store})
  endforeach()
  klock_e2e_test(errors_${name} ${there} PYTEST e2e/redis_store/test_server_errors.py)
  if(name STREQUAL valkey-9)
    klock_e2e_test(cluster_databases ${there} PYTEST e2e/redis_setups/cluster_databases.py)
  endif()
  # These set their servers up in the words of Redis 7.0.
  if(NOT name MATCHES "^redis-6")
    klock_test(unit.${name} ${there} COMMAND klock_unit_tests --gtest_brief=1 --gtest_filter=Redis*-${races})
    klock_test(unit.races_${name} ${there} ALONE COMMAND klock_unit_tests --gtest_brief=1
               --gtest_filter=Redis*.ContendersTakeTurns)
    klock_e2e_test(doctor_${name} ${there} PYTEST e2e/admin/test_doctor.py e2e/redis_setups/test_replicas.py
                   e2e/redis_setups/test_wrong_servers.py)
  endif()
endforeach()

# With each other PostgreSQL: the logins, the doctor, and every kind of request.
file(GLOB programs CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/build/servers/postgres-*/root/bin)
foreach(bin IN LISTS programs)
  string(REGEX REPLACE ".*/(postgres-[^/]*)/root/bin" "\\1" name ${bin})
  set(there DEEP COST 30 LABELS postgres_versions ENVIRONMENT KLOCK_TEST_POSTGRES=${bin})
  klock_test(unit.${name} ${there} COMMAND klock_unit_tests --gtest_brief=1 --gtest_filter=PostgresConnection.*)
  klock_e2e_test(${name} ${there} PYTEST e2e/postgres_store/test_postgres_versions.py)
endforeach()

# Other distributions build klock with hiredis 1.x, whose reader knows more types.
file(GLOB hiredis_1 CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/build/tools/hiredis-1/root/usr/lib/*/libhiredis.a)
if(hiredis_1)
  set(subjects schema/foreign schema/keys schema/record wire/protocol wire/reply)
  list(TRANSFORM subjects REPLACE ".+" "${PROJECT_SOURCE_DIR}/src/store/redis/\\0.cpp")
  add_executable(klock_hiredis_1 EXCLUDE_FROM_ALL unit/store/redis/reply_test.cpp ${subjects})
  add_dependencies(klock_deep klock_hiredis_1)
  target_include_directories(klock_hiredis_1 SYSTEM BEFORE PRIVATE ${PROJECT_SOURCE_DIR}/build/tools/hiredis-1/root/usr/include)
  target_link_libraries(klock_hiredis_1 PRIVATE ${hiredis_1} klock_jobs klock_net GTest::gtest_main)
  klock_test(unit.hiredis-1 DEEP COMMAND klock_hiredis_1 --gtest_brief=1 --gtest_filter=RedisReply.*)
endif()
